"""Draws planted faults, and runs for each the tests that reach it. No other test can notice it."""

import json
import os
import random
import re
import signal
import subprocess
import sys
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from plant import Fault, plant

HOME = Path("target/mutants").resolve()
CRATE = HOME / "crate"
# The test programs of `tests/run`, the cheapest first.
PROGRAMS = ("galera_schema", "tests", "live")
RESULT = re.compile(r"test (\S+) .*\.\.\. (ok|FAILED)")


class Suite:
    """One test program. Its first run has no fault, and records which tests reach which fault."""

    def __init__(self, name: str, program: str) -> None:
        self.program = program
        reach_log = HOME / f"reach-{name}.tsv"
        reach_log.write_text("")
        self.passed, failed = self.run([], {"SCHEMA_MUTANT_REACH": str(reach_log)}, "no-fault")
        if failed:
            sys.exit(f"{failed} fails without a fault. See {HOME}/no-fault.log.")
        self.reaching: dict[int, set[str]] = defaultdict(set)
        for line in reach_log.read_text().splitlines():
            number, test = line.split("\t")
            # A thread without a test's name may belong to any test.
            self.reaching[int(number)] |= {test} if test in self.passed else self.passed

    def run(self, arguments: list[str], variables: dict[str, str], log_name: str) -> tuple[set[str], str | None]:
        """Runs tests until one fails. Returns those that passed, and that one."""
        passed: set[str] = set()
        failed = None
        with (HOME / f"{log_name}.log").open("a", buffering=1) as log:
            process = subprocess.Popen(
                [self.program, *arguments],
                cwd=CRATE,
                env=os.environ | variables,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
            for line in process.stdout or ():
                log.write(line)
                result = RESULT.match(line)
                if not result or failed:
                    continue
                if result[2] == "ok":
                    passed.add(result[1])
                    continue
                failed = result[1]
                # A last test gets the time to print why it failed.
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                end_with_children(process)
        if process.wait() != 0 and not failed:
            failed = f"the test program (exit {process.returncode})"
        return passed, failed

    def run_with(self, fault: Fault, tests: set[str]) -> tuple[set[str], str | None]:
        others = [f"--skip={test}" for test in self.passed - tests]
        return self.run(["--exact", *others], {"SCHEMA_MUTANT": str(fault.number)}, f"fault-{fault.number}")

    def catcher(self, fault: Fault) -> str | None:
        """A test that fails with the fault. It must fail again by itself, so that chance catches nothing."""
        left = self.reaching[fault.number]
        while left:
            passed, failed = self.run_with(fault, left)
            if failed is None or failed not in left or self.run_with(fault, {failed})[1]:
                return failed
            left = left - passed - {failed}
        return None


def end_with_children(process: subprocess.Popen[str]) -> None:
    """Ends a test program, the commands that carry its id, and the sandboxes that it had no time to take down."""
    process.terminate()
    process.wait()
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            if f"SCHEMA_TEST_OWNER={process.pid}".encode() in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
                os.kill(int(pid), signal.SIGKILL)
    for sandbox in Path(os.environ["TMPDIR"]).glob("schema-sandbox-*/*/"):
        subprocess.run([CRATE / "target/debug/schema", "sandbox", "down", "--dir", sandbox], capture_output=True, check=False)


def copy_sources() -> None:
    subprocess.run(["rsync", "-a", "--delete", "--exclude=/target", "--exclude=/.git", "./", CRATE], check=True)


def build() -> tuple[list[Fault], dict[str, str]]:
    """Returns the faults, and the test programs that hold them, by name."""
    copy_sources()
    faults = plant(CRATE)
    command = ["cargo", "test", "--locked", "--no-run", "--lib", "--test=tests", "--test=live", "--message-format=json"]
    built = subprocess.run(command, cwd=CRATE, stdout=subprocess.PIPE, text=True, check=False)
    records = [json.loads(line) for line in built.stdout.splitlines()]
    if built.returncode != 0:
        messages = [record["message"] for record in records if "message" in record]
        sys.exit("".join(message["rendered"] for message in messages if message["level"] == "error"))
    # Some tests read the source, and would object to the switches.
    copy_sources()
    return faults, {record["target"]["name"]: record["executable"] for record in records if record.get("executable")}


def main(count: str, seed: str, tier: str = "quick") -> None:
    for log in HOME.glob("*.log"):
        log.unlink()
    os.environ.update(CARGO_TARGET_DIR=str(CRATE / "target"), INSTA_UPDATE="no", SCHEMA_TEST_TIER=tier)
    faults, programs = build()
    suites = [Suite(name, programs[name]) for name in PROGRAMS]
    unreached = [fault for fault in faults if not any(suite.reaching[fault.number] for suite in suites)]
    (HOME / "unreached.txt").write_text("".join(f"{fault}\n" for fault in unreached))
    print(f"The tests reach {len(faults) - len(unreached)} of {len(faults)} conditions.", flush=True)

    caught = 0
    for fault in random.Random(int(seed)).sample(faults, int(count)):
        outcome = "MISSED: no test reaches it" if fault in unreached else "MISSED"
        for suite in suites:
            if test := suite.catcher(fault):
                outcome = f"caught by {test}"
                caught += 1
                break
        print(f"{fault.number} {fault}\n    {outcome}", flush=True)
    print(f"{caught} of {count} caught.")


if __name__ == "__main__":
    # Every sandbox in this folder belongs to the draw. The servers' own user must reach it.
    with TemporaryDirectory() as folder:
        os.chmod(folder, 0o1777)
        os.environ["TMPDIR"] = folder
        main(*sys.argv[1:])
