"""Tests of the differential test itself. They need no broker."""

import re
import unittest
from pathlib import Path

from advertised import BETWEEN_SERVERS, Uncovered, to_exercise
from compare import differences
from intended import KAFKA_3, RULES, rule_for
from operations import Operation
from protocol import Message
from shrink import shrink


def unlisted(api: str, kafka: Message, highwater: Message) -> list[str]:
    return [one.kind for one in differences(Operation(api), [], kafka, highwater) if not rule_for(one)]


class Harness(unittest.TestCase):
    def test_the_documented_differences_are_the_ones_allowed(self) -> None:
        page = (Path(__file__).parents[2] / "specs/kafka-compatibility.md").read_text()
        table = page.split("## Intended differences")[1].split("\n## ")[0]
        self.assertEqual(set(re.findall(r"(?m)^\| `([a-z-]+)` \|", table)), {KAFKA_3, *(rule.name for rule in RULES)})

    def test_an_advertised_api_or_version_cannot_go_untested(self) -> None:
        kafka = {"controller": {"Vote": [0], "DescribeQuorum": [0, 1], "New": [0]}}
        self.assertEqual(to_exercise({"controller": {"Vote": [0], "DescribeQuorum": [1]}}, kafka, ["DescribeQuorum"]), {"controller": {"DescribeQuorum": [1]}})
        for ours in ({"New": [0]}, {"DescribeQuorum": [1, 2]}):
            with self.assertRaises(Uncovered):
                to_exercise({"controller": ours}, kafka, ["DescribeQuorum"])
        for place in {place for apis in BETWEEN_SERVERS.values() for place in apis.values()}:
            self.assertTrue((Path(__file__).parents[2] / place).exists(), place)

    def test_order_counts_for_records_only(self) -> None:
        topics, records = [{"Name": "a"}, {"Name": "b"}], [{"Offset": 0}, {"Offset": 1}]
        self.assertFalse(unlisted("Audit", {"Topics": topics}, {"Topics": topics[::-1]}))
        self.assertTrue(unlisted("Audit", {"Log": records}, {"Log": records[::-1]}))

    def test_anything_missing_is_a_difference(self) -> None:
        self.assertEqual(unlisted("Audit", {"Topics": [{"Name": "a"}]}, {"Topics": []}), ["Audit.Topics"])
        self.assertEqual(unlisted("Audit", {"Log": [{"Offset": 0}]}, {"Log": []}), ["Audit.Log"])
        self.assertEqual(unlisted("Metadata", {"Topics": []}, {"Closed": True}), ["Metadata.Closed"])

    def test_shrinking_keeps_only_what_the_failure_needs(self) -> None:
        def fails(operations: list[Operation]) -> bool:
            return {3, 70} <= {number for one in operations for number in one.body["Numbers"]}

        operations = [Operation("AB"[number % 2], body={"Numbers": [-1, number]}) for number in range(100)]
        self.assertEqual([one.body["Numbers"] for one in shrink(operations, fails)], [[3], [70], []])
