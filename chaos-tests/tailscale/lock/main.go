// Reads generated chains of tailnet lock, one JSON object a line, and prints what Tailscale's package makes of each.
package main

import (
	"encoding/json"
	"log"
	"os"

	"tailscale.com/tka"
	"tailscale.com/types/key"
)

type chain struct {
	Genesis    []byte
	Batches    [][][]byte
	Signatures []struct {
		Key   key.NodePublic
		Bytes []byte
	}
}

type result struct {
	// After the genesis and after each batch; empty for one that was refused.
	Heads []string
	// Of the trusted keys at the end.
	Votes map[string]uint
	Valid []bool
}

func inform(authority *tka.Authority, storage tka.Chonk, batch [][]byte) string {
	updates := make([]tka.AUM, len(batch))
	for at, encoded := range batch {
		if updates[at].Unserialize(encoded) != nil {
			return ""
		}
	}
	if authority.Inform(storage, updates) != nil {
		return ""
	}
	return authority.Head().String()
}

func follow(input chain) result {
	var genesis tka.AUM
	check(genesis.Unserialize(input.Genesis))
	storage := tka.ChonkMem()
	authority, err := tka.Bootstrap(storage, genesis)
	check(err)
	output := result{Heads: []string{authority.Head().String()}, Votes: map[string]uint{}}
	for _, batch := range input.Batches {
		output.Heads = append(output.Heads, inform(authority, storage, batch))
	}
	// As after a restart of the client.
	authority, err = tka.Open(storage)
	check(err)
	for _, trusted := range authority.Keys() {
		output.Votes[key.TLPublicFromEd25519Unsafe(trusted.Public).CLIString()] = trusted.Votes
	}
	for _, signature := range input.Signatures {
		output.Valid = append(output.Valid, authority.NodeKeyAuthorized(signature.Key, signature.Bytes) == nil)
	}
	return output
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	inputs, outputs := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for inputs.More() {
		var input chain
		check(inputs.Decode(&input))
		check(outputs.Encode(follow(input)))
	}
}
