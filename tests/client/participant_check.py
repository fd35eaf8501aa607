#!/usr/bin/env python3
"""`assentctl participant check` passes correct participants, names the flaw of wrong ones, and calls as a node does.

usage: participant_check.py BUILD [TEST...]"""
import json
import os
import pty
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).parents[1] / "lib"))
from nodes import Cluster  # noqa: E402
from participants import KEY, OVERDRAFT, PROPAGATION_KEY, FlawedParticipant, SqliteParticipant  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

BUILD = os.path.abspath(sys.argv.pop(1))
SAGA, TCC = ("action", "compensate"), ("try", "confirm", "cancel")


class ParticipantCheck(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.key = folder.name, Path(folder.name, "key")
        self.key.write_bytes(KEY + b"\n")

    def run_ctl(self, *arguments, timeout=PATIENCE_S, stdin=subprocess.DEVNULL):
        done = subprocess.run([f"{BUILD}/client/ctl/assentctl", "--timeout", str(timeout), "participant", "check", *arguments],
                              stdin=stdin, capture_output=True, text=True, check=False)
        self.assertNotIn("Sanitizer", done.stderr)
        return done

    def list_options(self, url, ops=SAGA, state=None, payload="{}", rounds=1):
        return [*(f"--{op}={url}/{op}" for op in ops), state or f"--state-url={url}/state", "--payload", payload,
                f"--refused-payload={OVERDRAFT}", f"--secret-file={self.key}", f"--rounds={rounds}"]

    def check(self, *options, **more):
        """Returns the exit status and the checks that did not pass."""
        done = self.run_ctl(*options, "--yes", "--json", **more)
        self.assertIn("real calls", done.stderr)
        self.report = json.loads(done.stdout)
        return done.returncode, {check["check"]: check for check in self.report["checks"] if check["result"] != "passed"}

    def test_correct_participants_pass(self):
        with SqliteParticipant(self.folder) as sqlite, FlawedParticipant("first attempt fails") as flaky:
            for ops, count in (SAGA, 10), (TCC, 13):
                self.assertEqual(self.check(*self.list_options(sqlite.url, ops, rounds=2)), (0, {}))
                self.assertEqual(self.report["passed"], count)
            self.assertEqual(self.check(*self.list_options(flaky.url)), (0, {}))

    def test_a_receiver_is_checked_with_the_propagation_key(self):
        def list_options(url, ops=SAGA):
            return [*(one for one in self.list_options(url, ops) if "--secret-file" not in one), "--sender-signature"]

        with FlawedParticipant() as correct, FlawedParticipant("signature optional") as careless:
            with mock.patch.dict(os.environ, ASSENT_PROPAGATION_KEY=f" {PROPAGATION_KEY} ,{'x' * 32}"):
                self.assertEqual(self.check(*list_options(correct.url)), (0, {}))
                self.assertEqual(list(self.check(*list_options(careless.url))[1]), ["signature"])
                self.assertIn("only to sagas", self.run_ctl(*list_options(correct.url, TCC)).stderr)
                self.assertIn("either", self.run_ctl(*self.list_options(correct.url), "--sender-signature").stderr)
            with mock.patch.dict(os.environ, ASSENT_PROPAGATION_KEY="short"):
                self.assertIn("ASSENT_PROPAGATION_KEY", self.run_ctl(*list_options(correct.url)).stderr)

    def test_each_flaw_breaks_its_guarantee(self):
        for flaw, ops, failed, detail in [
            ("repeats action", SAGA, "duplicate concurrent-duplicate", "repeated action"),
            ("repeats compensate", SAGA, "duplicate concurrent-duplicate", "repeated compensate"),
            ("refuses a duplicate", SAGA, "duplicate concurrent-duplicate", "was refused"),
            ("compensate takes no lock", SAGA, "concurrent-duplicate overlapping-undo?", "one compensate call"),
            ("compensate needs no row", SAGA, "early-undo refusal overlapping-undo?", "nothing to undo"),
            ("keeps the row of a refusal", SAGA, "refusal", "compensate call of a refused transaction"),
            ("no tombstone", SAGA, "late-action overlapping-undo?", "arrived after"),
            ("one lock per operation", SAGA, "overlapping-undo", "overlapped"),
            ("key lacks Incarnation", SAGA, "reused-xid", "refused"),
            ("key lacks Branch", SAGA, "branches", "refused"),
            ("signature optional", SAGA, "signature", "no signature"),
            ("undo unverified", SAGA, "signature", "compensate call was accepted with a wrong signature"),
            ("ignores the age", SAGA, "signature", "an hour old"),
            ("confirm needs no row", TCC, "stray-confirm", "accepted"),
            ("repeats confirm", TCC, "duplicate-confirm concurrent-confirm", "repeated confirm"),
            ("confirm takes no lock", TCC, "concurrent-confirm", "concurrent copies"),
        ]:
            with self.subTest(flaw), FlawedParticipant(flaw) as participant:
                status, found = self.check(*self.list_options(participant.url, ops, rounds=10 if "lock" in flaw else 1))
                # A check with "?" fails only if the calls arrive in a certain order.
                self.assertEqual({name for name in found if found[name]["result"] == "failed" and f"{name}?" not in failed},
                                 {name for name in failed.split() if not name.endswith("?")}, found)
                self.assertIn(detail, found[failed.split()[0]]["detail"])
                self.assertEqual(status, 1)

    def test_an_error_that_persists_fails(self):
        with FlawedParticipant("one early undo fails") as participant:
            status, found = self.check(*self.list_options(participant.url), timeout=10)
        self.assertEqual((status, list(found)), (1, ["early-undo"]))
        self.assertIn("after retries: HTTP 404 no such debit", found["early-undo"]["detail"])

    def test_what_cannot_be_checked_never_passes(self):
        for flaw, state, detail in [
            ("state is constant", None, "did not change the state"),
            ("state has a clock", None, "must not change without a call"),
            (None, "--state-command=exit 3", "exited with status 3"),
            (None, "--state-command=printf 'a\\0b'", "not a text"),
            (None, "--state-url={}/missing", "HTTP 404"),
        ]:
            with self.subTest(detail), FlawedParticipant(flaw) as participant:
                status, found = self.check(*self.list_options(participant.url, state=state and state.format(participant.url)))
                self.assertEqual((status, self.report["inconclusive"]), (4, 10))
                self.assertIn(detail, found["undo"]["detail"])
        nobody = f"http://127.0.0.1:{free_ports(1)[0]}"
        for state in "--state-command=echo 1", "--state-command=sleep 600":
            status, _ = self.check(*self.list_options(nobody, state=state), timeout=0.2)
            self.assertEqual((status, self.report["inconclusive"]), (4, 10))
        with FlawedParticipant("state hides confirms") as participant:
            status, found = self.check(*self.list_options(participant.url, TCC))
        self.assertEqual((status, set(found)), (4, {"duplicate-confirm", "concurrent-confirm"}))

    def test_a_refusal_needs_a_payload_that_is_refused(self):
        with FlawedParticipant("keeps the row of a refusal") as participant:
            options = [option for option in self.list_options(participant.url) if OVERDRAFT not in option]
            for more, status, result in ([], 0, "skipped"), (["--refused-payload={}"], 4, "inconclusive"):
                self.assertEqual(self.check(*options, *more)[0], status)
                self.assertEqual([check["result"] for check in self.report["checks"] if check["check"] == "refusal"], [result])

    def test_the_report_fits_a_terminal(self):
        with FlawedParticipant("state has a history") as participant:
            done = self.run_ctl(*self.list_options(participant.url), "--yes")
        self.assertRegex(done.stdout, r"(?s)^FAILED +an undo.*expected: 1000 after 0.*actual: 1000 after 2.*9 inconclusive")
        self.assertNotIn("\x1b", done.stdout)
        self.assertLessEqual(max(map(len, (done.stderr + done.stdout).splitlines())), 80)

    def test_no_call_is_made_without_consent_or_with_bad_options(self):
        with FlawedParticipant("state is constant") as participant:
            good = self.list_options(participant.url)
            for options, message in [
                (good, "add --yes"), (good[1:], "give --action"), ([*good, "--try=http://a"], "give --action"),
                (["--action=grpc://a/b", *good[1:]], "not an http"), ([*good, "--state-command=true"], "either"),
                ([*good, "--header", "Assent-Op: try"], "cannot set"), ([*good, "--header", "a: b\r\nc: d"], "one line"),
                ([*good[:-1], "--rounds=0"], "--rounds"), ([*good, "--rounds=2"], "exactly one"), ([*good, "-x"], "no option"),
                ([*good[:-2], "--secret-file=/dev/null"], "--secret-file"),
                (self.list_options(participant.url, payload="{"), "not JSON"),
                (self.list_options(participant.url, payload=f"@{self.folder}/missing"), "No such file"),
            ]:
                done = self.run_ctl(*options)
                self.assertEqual(done.returncode, 2)
                self.assertIn(message, done.stderr)
            keyboard, terminal = pty.openpty()
            os.write(keyboard, b"\ny\n")
            self.assertEqual((self.run_ctl(*good, stdin=terminal).returncode, participant.requests), (2, []))
            self.assertEqual((self.run_ctl(*good, stdin=terminal).returncode, len(participant.requests)), (4, 2))

    def test_requests_equal_those_of_a_node_and_the_demo_bank_passes(self):
        payload = '{ "note": "a \\" b",\n"n": [1.50, 2] }'
        with FlawedParticipant() as participant, Cluster(BUILD, 1, [f"--branch-secret={participant.url}={self.key}"]) as cluster:
            url = f"{participant.url}/caf\u00e9?a=b"
            steps = f'[{{"actionUrl": "{url}", "compensateUrl": "{url}", "payload": {payload}, "headers": {{"X-Own": "1"}}}}]'
            until(lambda: cluster.call("POST", "/transaction/begin", {"xid": os.urandom(8).hex()}).get("incarnation"), "level 8")
            cluster.call("POST", "/transaction/saga", f'{{"xid": "s", "steps": {steps}}}'.encode())
            until(lambda: participant.balance == 990, "the node's call has taken effect")
            Path(self.folder, "payload").write_text(payload, encoding="utf-16")
            options = self.list_options(participant.url, (), payload=f"@{self.folder}/payload")
            self.assertEqual(self.check(*options, f"--action={url}", f"--compensate={url}", "--header=X-Own: 1"), (0, {}))
            del participant.requests[0][1]["Assent-Caller"]  # names a cluster, and the check has none
            varying = {f"Assent-{name}": "" for name in ("Xid", "Branch", "Incarnation", "Token", "Signature")}
            by_node, by_check = ((path, set(sent), sent | varying, body) for path, sent, body in participant.requests[:2])
            self.assertEqual(by_check, by_node)

            bank = f"http://{cluster.start_bank('alice=1000')[1]}"
            debit = json.dumps({"account": "alice", "amount": -10,
                                "xid": "{{xid}}", "branch": "{{branch}}", "incarnation": "{{incarnation}}"})
            for urls in ({op: op for op in SAGA}, {"try": "reserve", "confirm": "confirm", "cancel": "cancel"}):
                status, found = self.check(*(f"--{op}={bank}/{path}" for op, path in urls.items()), "--payload", debit,
                                           "--refused-payload", debit.replace("-10", "-900000"),
                                           f"--state-url={bank}/accounts", "--rounds=3")
                self.assertEqual((status, {name: found[name]["result"] for name in found}), (0, {"signature": "skipped"}), found)


if __name__ == "__main__":
    unittest.main()
