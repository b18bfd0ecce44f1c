#!/usr/bin/env python3
"""What the role decides, from made-up findings; needs Python alone."""

import importlib.util
import unittest
from pathlib import Path

FILE = Path(__file__).resolve().parent.parent / "roles/hsraft/filter_plugins/hsraft_plan.py"
spec = importlib.util.spec_from_file_location("hsraft_plan", FILE)
module = importlib.util.module_from_spec(spec)
spec.loader.exec_module(module)

HOSTS = ["hs1", "hs2", "hs3"]


def status(*members, verdict="healthy", cluster="abc"):
    """What a member says; `hs3-` does not answer, `hs4*` has no vote."""
    rows = [
        {
            "name": member.strip("-*"),
            "peer_address": f"10.0.0.{member.strip('-*')[2:]}:7443",
            "state": "unreachable" if member.endswith("-") else "follower",
            "role": "learner" if member.endswith("*") else "voter",
        }
        for member in members
    ]
    return {"cluster_id": cluster, "verdict": verdict, "members": rows}


def bare(name):
    return {"name": name, "data": False, "status": {}, "why": ""}


def member(name, told):
    return {"name": name, "data": True, "status": told, "why": ""}


def stopped(name, why="the disk is damaged [HSR-3040]"):
    return {"name": name, "data": True, "status": {}, "why": why}


def plan(*machines, hosts=HOSTS, replace=""):
    return module.plan(hosts, {machine["name"]: machine for machine in machines}, replace)


class Plan(unittest.TestCase):
    def test_a_cluster_is_founded_only_where_all_are_bare(self):
        self.assertEqual(plan(bare("hs1"), bare("hs2"), bare("hs3"))["found"], "hs1")
        for machines in ([bare("hs1"), bare("hs3")], [bare("hs3")]):
            told = plan(*machines)
            self.assertEqual(told["found"], "")
            self.assertIn("not reached: ", told["stop"])
            self.assertIn("hs2", told["stop"])

    def test_a_cluster_without_majority_is_left_alone(self):
        lost = status("hs1", "hs2-", "hs3-", verdict="no_quorum")
        told = plan(member("hs1", lost), bare("hs2"))
        self.assertEqual((told["found"], told["join"], told["replace"]), ("", [], []))
        self.assertIn("no quorum", told["stop"])
        self.assertIn("not reached: hs3", told["stop"])
        self.assertIn("HSR-3040", plan(stopped("hs1"), bare("hs2"), bare("hs3"))["stop"])

    def test_newcomers_join_by_all_voters_that_answer(self):
        told = plan(member("hs1", status("hs1", "hs4*", "hs5-")), bare("hs2"), bare("hs3"))
        self.assertEqual((told["stop"], told["door"], told["join"]), ("", "hs1", ["hs2", "hs3"]))
        self.assertEqual(told["addresses"], ["10.0.0.1:7443"])

    def test_who_is_not_reached_holds_up_nobody(self):
        told = plan(member("hs1", status("hs1", "hs2-")), bare("hs3"))
        self.assertEqual((told["stop"], told["join"], told["problems"]), ("", ["hs3"], {}))

    def test_a_dead_member_is_replaced_when_it_is_named(self):
        machines = [member("hs1", status("hs1", "hs2", "hs3-")), member("hs2", status("hs1", "hs2", "hs3-")), bare("hs3")]
        told = plan(*machines)
        self.assertEqual(told["replace"], [])
        self.assertIn("-e hsraft_replace=hs3", told["problems"]["hs3"])
        told = plan(*machines, replace="hs3")
        self.assertEqual((told["replace"], told["anew"], told["problems"]), (["hs3"], [], {}))

    def test_a_living_member_is_never_replaced(self):
        told = plan(member("hs1", status("hs1", "hs2", "hs3")), bare("hs3"), replace="hs3")
        self.assertEqual(told["replace"], [])
        self.assertIn("responds at 10.0.0.3:7443", told["problems"]["hs3"])
        told = plan(member("hs1", status("hs1", "hs2", "hs3")), stopped("hs3"), replace="hs3")
        self.assertEqual((told["replace"], told["anew"]), ([], []))
        # It runs: the same command again changes nothing.
        told = plan(member("hs1", status("hs1", "hs3")), member("hs3", status("hs1", "hs3")), replace="hs3")
        self.assertEqual((told["replace"], told["anew"], told["problems"]), ([], [], {}))

    def test_damaged_data_are_put_aside_when_the_member_is_named(self):
        machines = [member("hs1", status("hs1", "hs2", "hs3-")), stopped("hs3")]
        self.assertIn("HSR-3040", plan(*machines)["problems"]["hs3"])
        told = plan(*machines, replace="hs3")
        self.assertEqual((told["replace"], told["anew"]), (["hs3"], ["hs3"]))
        # A member that was removed comes in as a new one.
        told = plan(member("hs1", status("hs1", "hs2")), stopped("hs3", "removed"), replace="hs3")
        self.assertEqual((told["join"], told["replace"], told["anew"]), (["hs3"], [], ["hs3"]))

    def test_two_clusters_are_told_apart(self):
        told = plan(member("hs1", status("hs1")), member("hs2", status("hs2", cluster="xyz")), bare("hs3"))
        self.assertIn("hs1: cluster abc; hs2: cluster xyz", told["stop"])
        self.assertEqual((told["found"], told["join"]), ("", []))

    def test_variables_of_a_restore_are_refused_without_it(self):
        names = ["hsraft_recovery_key_file", "hsraft_restore_from", "hsraft_restore_at"]
        for name in names:
            values = ["set" if other == name else "" for other in names]
            self.assertTrue(module.restore_problem(False, *values).startswith(f"{name}: no effect without hsraft_restore"))
            self.assertEqual(module.restore_problem(True, *values), "")
        self.assertEqual(module.restore_problem(False, "", None, ""), "")


if __name__ == "__main__":
    unittest.main()
