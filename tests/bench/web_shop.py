"""The busy application of `tests/bench/requests`: transactions of a tenth of a second, which never conflict or retry."""

import collections
import configparser
import contextlib
import random
import threading
import time

import pymysql

ACCOUNTS = 1000
# What a request does after its three reads, with its share in tenths.
KINDS = {
    "page": (6, ["SELECT COUNT(*) FROM remark WHERE task_id = {task}"]),
    "login": (1, ["UPDATE account SET seen = seen + 1 WHERE id = {account}"]),
    "edit": (3, [
        "INSERT INTO remark (task_id, size) VALUES ({task}, 1)",
        "UPDATE task SET edits = edits + 1 WHERE id = {task}",
        "UPDATE visit SET hits = hits + 1 WHERE id = {task}",
    ]),
}
READS = ["SELECT seen FROM account WHERE id = {account}", "SELECT hits FROM visit WHERE id = {task}", "SELECT title FROM task WHERE id = {task}"]
EDITS = "SET wsrep_sync_wait = 1; SELECT SUM(edits) FROM web.task; SELECT SUM(size) FROM web.remark; SELECT SUM(hits) FROM web.visit"


def tables(tasks):
    """The SQL that makes the database `web` anew."""
    fill = "INSERT INTO task SELECT seq, seq % 1000, 0, MD5(seq) FROM seq_{}_to_{};"
    return f"""DROP DATABASE IF EXISTS web; CREATE DATABASE web; USE web;
        CREATE TABLE account (id INT PRIMARY KEY, seen INT NOT NULL) SELECT seq AS id, 0 AS seen FROM seq_0_to_999;
        CREATE TABLE visit (id INT PRIMARY KEY, hits INT NOT NULL) SELECT seq AS id, 0 AS hits FROM seq_0_to_19999;
        CREATE TABLE task (id INT PRIMARY KEY, account_id INT NOT NULL, edits INT NOT NULL, title VARCHAR(80) NOT NULL,
            CONSTRAINT task_account FOREIGN KEY (account_id) REFERENCES account (id));
        CREATE TABLE remark (id INT AUTO_INCREMENT PRIMARY KEY, task_id INT NOT NULL, size INT NOT NULL,
            CONSTRAINT remark_task FOREIGN KEY (task_id) REFERENCES task (id) ON DELETE CASCADE);
        {"".join(fill.format(first, first + 19999) for first in range(0, tasks, 20000))}
        INSERT INTO remark (task_id, size) SELECT id, 0 FROM visit; ANALYZE TABLE task"""


class WebShop:
    """Runs inside of a `with`, with so many transactions open at once. Each client is in one for a third of its time."""

    def __init__(self, sandbox, open_at_once):
        options = configparser.ConfigParser()
        options.read(sandbox / "app.cnf")
        self.login = {key: options["client"][key] for key in ("host", "user", "password")} | {"port": options.getint("client", "port")}
        self.clients = [threading.Thread(target=self.client, args=[number], daemon=True) for number in range(3 * open_at_once)]
        self.closing, self.log = threading.Event(), []

    def __enter__(self):
        for client in self.clients:
            client.start()
        time.sleep(2)
        return self

    def __exit__(self, *_):
        time.sleep(1)
        self.closing.set()
        for client in self.clients:
            client.join()
        outcomes = collections.Counter(outcome for outcome, _ in self.log)
        self.errors = collections.Counter({code: count for code, count in outcomes.items() if code not in KINDS})
        self.edits, self.longest = outcomes["edit"], max(seconds for _, seconds in self.log)

    def client(self, number):
        connection = pymysql.connect(**self.login, database="web", ssl_disabled=True, defer_connect=True, read_timeout=60)
        while not self.closing.wait(random.expovariate(5)):
            account, began = random.randrange(number, ACCOUNTS, len(self.clients)), time.monotonic()
            task = account + ACCOUNTS * random.randrange(20)
            [outcome] = random.choices(list(KINDS), [share for share, _ in KINDS.values()])
            try:
                if not connection.open:
                    connection.connect()
                for sql in READS + KINDS[outcome][1]:
                    connection.query(sql.format(account=account, task=task))
                    time.sleep(0.005)
                time.sleep(random.uniform(0.03, 0.12))
                connection.commit()
            except pymysql.Error as error:
                outcome = error.args[0]
                with contextlib.suppress(pymysql.Error):
                    connection.rollback()
            self.log.append((outcome, time.monotonic() - began))
        if connection.open:
            connection.close()
