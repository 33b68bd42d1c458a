"""Plays the migrations of a project on a real server: what lint-fix and lint-rebuilds share."""
import contextlib, os, re, subprocess
from pathlib import Path

SYSTEM = {"information_schema", "mysql", "performance_schema", "sys"}


def in_order(folder, skip):
    numbers = lambda path: [(0, int(part), "") if part.isdigit() else (1, 0, part) for part in re.split(r"(\d+)", path) if part]
    paths = (str(path.relative_to(folder)) for path in folder.rglob("*.sql"))
    return sorted((path for path in paths if not (skip and re.search(skip, path, re.IGNORECASE))), key=numbers)


class Server:
    def __init__(self, options):
        self.options = f"--defaults-file={options}"

    def run(self, sql):
        command = ["timeout", "300", "mariadb", self.options, "--force", "--batch", "--skip-column-names"]
        done = subprocess.run(command, input=sql, capture_output=True, text=True, errors="replace")
        return done.stdout, done.stderr.count("ERROR ")

    def databases(self):
        return sorted(set(self.run("SHOW DATABASES")[0].split()) - SYSTEM)

    def clear(self):
        self.run("".join(f"DROP DATABASE `{name}`;\n" for name in self.databases()))


@contextlib.contextmanager
def sandbox(schema):
    """The server of a sandbox with one node."""
    name = f"history-{os.getpid()}"
    subprocess.run([schema, "sandbox", "up", "--nodes", "1", "--name", name], check=True, stdout=subprocess.DEVNULL)
    try:
        path = subprocess.run([schema, "sandbox", "status", "--name", name, "--path"], check=True, capture_output=True, text=True)
        yield Server(Path(path.stdout.strip()).parent / "n1/client/my.cnf")
    finally:
        subprocess.run([schema, "sandbox", "down", "--name", name], check=True, stdout=subprocess.DEVNULL)
