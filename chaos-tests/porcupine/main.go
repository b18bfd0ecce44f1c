// Checks with Porcupine whether a history of operations on sets is linearizable.
//
// It reads a JSON list of operations from the file in its argument, and prints the verdict for each set as JSON.
package main

import (
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// Sets are bit masks. Before and After are what the reply showed, if anything.
type operation struct {
	Set           string
	Call, Return  int64
	Remove, Add   uint8
	Before, After *uint8
}

var model = porcupine.Model{
	Init: func() any { return uint8(0) },
	Step: func(state, input, _ any) (bool, any) {
		before, op := state.(uint8), input.(operation)
		after := before&^op.Remove | op.Add
		return (op.Before == nil || *op.Before == before) && (op.After == nil || *op.After == after), after
	},
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: porcupine HISTORY.json")
	}
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var history []operation
	if err := json.Unmarshal(text, &history); err != nil {
		log.Fatal(err)
	}
	sets := map[string][]porcupine.Operation{}
	for _, op := range history {
		sets[op.Set] = append(sets[op.Set], porcupine.Operation{Input: op, Call: op.Call, Return: op.Return})
	}
	verdicts := map[string]porcupine.CheckResult{}
	for name, operations := range sets {
		verdicts[name] = porcupine.CheckOperationsTimeout(model, operations, time.Minute)
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		log.Fatal(err)
	}
}
