"""Rolls on the three platforms, with no more rights than the Job of fixtures/kubernetes has. tests/bench/kubernetes runs them."""

import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time
import traceback

import pymysql
import rig
from platforms import JOB, Platform, define_mariadb
from rig import ACCOUNT, HOME, PODS, api, kubectl, sql, until

INSIDE = {**os.environ, "KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "6443", "KUBECONFIG": ""}
numbers = itertools.count(1)


def configure(platform):
    nodes = ", ".join(f'{{ name = "{pod}", address = "{pod}.db-internal.{platform.name}.svc" }}' for pod in PODS)
    (HOME / "schema.toml").write_text(
        f'[cluster]\nnodes = [{nodes}]\nuser = "dba"\npassword_file = "password"\n[policy]\naccept = ["insert-id-lost", "lock-released"]\nsettle = "1s"\nmax_stall = "1ms"\n'
        f'[[balancer]]\nkind = "kubernetes"\naddress = "{platform.name}/db"\n'
    )
    (ACCOUNT / "token").write_text(kubectl(f"-n {platform.name} create token schema"))


def schema(*arguments, code=0, says="", env=INSIDE, cwd=HOME):
    ran = subprocess.run(["schema", *arguments], check=False, cwd=cwd, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert ran.returncode == code and says in " ".join(ran.stdout.split()), f"{arguments}: exit {ran.returncode}\n{ran.stdout}"
    assert rig.PASSWORD not in ran.stdout and rig.TOKEN not in ran.stdout
    return ran.stdout


def change():
    return f"ALTER TABLE app.big ADD INDEX i{next(numbers)} (a)"


def roll():
    return ["apply", "--yes", "--method", "rsu", "-e", change()]


def watched(arguments, react):
    """Runs it, and shows each event to `react`, which kills it by returning True. Gives the exit code and the text."""
    command = ["schema", *arguments, "--format", "ndjson"]
    with subprocess.Popen(command, cwd=HOME, env=INSIDE, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as run:
        text = ""
        for line in run.stdout:
            event = json.loads(line) if line.startswith("{") else {"kind": "", "text": line}
            text += f"{event.get('text')}\n"
            if react(event):
                run.kill()
                break
    return run.returncode, text


def once(kind, act, node=None):
    """Acts at the first event of a kind."""
    pending = [act]
    return lambda event: pending and event["kind"] == kind and node in (None, event.get("node")) and pending.pop()()


@contextlib.contextmanager
def unnoticed(platform):
    """Clients write through every Service. None may fail, and all must be as before in the end."""
    before, ended, failed, done = platform.state(), threading.Event(), [], []

    def client(number, address):
        while not ended.is_set():
            try:
                with rig.connect(address) as connection, connection.cursor() as cursor:
                    for _ in range(20):
                        cursor.execute(f"INSERT INTO app.ledger (client) VALUES ({number})")
                        done.append(number)
                        time.sleep(0.03)
            except (OSError, pymysql.Error) as error:
                failed.append(error)
                time.sleep(0.1)

    sql("db-0", "TRUNCATE app.ledger")
    targets = zip(range(6), itertools.cycle(platform.cluster_ips.values()))
    clients = [threading.Thread(target=client, args=target) for target in targets]
    for one in clients:
        one.start()
    try:
        yield
    finally:
        ended.set()
        for one in clients:
            one.join()
    print(f"  {len(done)} statements, {len(failed)} failed; fewest endpoints {platform.fewest}")
    assert done and not failed, failed[:3]
    assert platform.state() == before, f"{before}\n{platform.state()}"
    assert all(count >= (2 if name == "db" and platform.name != "openstack" else 1) for name, count in platform.fewest.items())
    schema("verify", "--rows", "app.ledger")
    assert sql("db-0", "SELECT COUNT(*) FROM app.ledger")[0][0] == len(done)


def a_roll(platform):
    with unnoticed(platform):
        schema(*roll())
        schema("balancer", "check", "--node", "db-0")


def killed_and_resumed(platform):
    killed = set()

    def at_a_new_step(event):
        step = event["kind"], event.get("node")
        if step in killed or event["kind"] not in ("drain_started", "drained", "caught_up", "admitted"):
            return False
        killed.add(step)
        # Between two patches.
        time.sleep(0.3 if event["kind"] in ("drain_started", "caught_up") else 0)
        return True

    with unnoticed(platform):
        code, text = watched(roll(), at_a_new_step)
        while code == -9:
            code, text = watched(["resume", "--yes"], at_a_new_step)
        assert (code, len(killed)) == (0, 12), text


def killed_and_aborted(platform):
    with unnoticed(platform):
        for kind, seconds, node in [("drain_started", 0.3, None), ("drain_started", 1.5, None), ("caught_up", 0.3, None), ("drained", 0, "db-0")]:
            code, text = watched(roll(), once(kind, lambda seconds=seconds: time.sleep(seconds) or True, node))
            assert code == -9, text
            schema("abort", "--yes")


def a_retried_job(platform):
    job = api("GET", f"/apis/batch/v1/namespaces/{platform.name}/jobs/schema")["spec"]["template"]["spec"]["containers"][0]
    arguments = [word.replace("/etc/schema", str(HOME)).replace("/migrations", f"{HOME}/migrations") for word in job["args"]]
    arguments += ["--accept", "none-applied"]  # The database has tables, and the folder is new to it.
    (HOME / "migrations").mkdir()
    (HOME / "migrations/1_first.sql").write_text("CREATE TABLE once (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO once VALUES ();")
    (HOME / "migrations/2_second.sql").write_text(f"{change()};")
    (HOME / "schema.toml").write_text((HOME / "schema.toml").read_text().replace('"1ms"', '"60ms"'))
    with unnoticed(platform):
        code, text = watched(arguments, once("drained", lambda: True))
        assert code == -9, text
        schema(*arguments)
        schema(*arguments)
    assert sql("db-1", "SELECT COUNT(*) FROM app.once") == ((1,),)


def refusals(platform):
    api("PATCH", platform.resource, {"spec": {"galera": {"availableWhenDonor": True}}})
    schema(*roll(), code=3, says="availableWhenDonor")
    api("PATCH", platform.resource, {"spec": {"galera": {"availableWhenDonor": None}}})
    sql("db-1", "SET GLOBAL wsrep_sync_wait = 1")
    schema(*roll(), code=3, says="liveness probe")
    sql("db-1", "SET GLOBAL wsrep_sync_wait = 0")
    api("PATCH", platform.resource, {"spec": {"maxScaleRef": {"name": "m"}}})
    schema(*roll(), code=3, says="to its MaxScale")
    api("PATCH", platform.resource, {"spec": {"maxScaleRef": None}})
    # As in another cluster with the same names, each pod has another address than the node that it is taken for.
    with (HOME / "schema.toml").open("a") as configuration:
        configuration.write('servers = { db-0 = "db-1", db-1 = "db-2", db-2 = "db-0" }\n')
    schema(*roll(), code=3, says="another Kubernetes cluster")
    schema("upgrade", "plan", "--to", "11.8", code=3, says="owns the version")


def init_from_outside(platform):
    credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": rig.TOKEN}}
    (HOME / "credential").write_text(json.dumps(credential))
    plugin = {"apiVersion": credential["apiVersion"], "command": "cat", "args": [f"{HOME}/credential"], "interactiveMode": "Never"}
    rig.sh("openssl req -new -key key -subj /O=system:masters/CN=dba -addext extendedKeyUsage=clientAuth -out user.csr")
    rig.sh("openssl x509 -req -in user.csr -CA client.crt -CAkey key -copy_extensions copy -out user.crt 2> /dev/null")
    for at, user in enumerate([{"token": rig.TOKEN}, {"exec": plugin}, {"client-certificate": "user.crt", "client-key": "key"}]):
        outside = {"env": {**os.environ, "KUBECONFIG": rig.kubeconfig("user.json", user)}, "cwd": HOME / f"init{at}"}
        outside["cwd"].mkdir()
        schema("init", "--kubernetes", f"{platform.name}/db", "--user", "dba", "--password-file", f"{HOME}/password", **outside)
        written = (outside["cwd"] / "schema.toml").read_text()
        assert f"db-2.db-internal.{platform.name}.svc" in written and 'context = "rig"' in written, written
    rig.sh("kubectl --kubeconfig user.json config unset current-context")
    schema("balancer", "check", **outside)


def a_token_expires(platform):
    kubectl("-n plain create secret generic short")
    short, fresh = kubectl("-n plain create token schema --bound-object-kind Secret --bound-object-name short"), (ACCOUNT / "token").read_text()
    (ACCOUNT / "token").write_text(short)

    def renew():
        (ACCOUNT / "token").write_text(fresh)
        kubectl("-n plain delete secret short")

    with unnoticed(platform):
        code, text = watched(roll(), once("drain_started", renew))
        assert code == 0, text
    (ACCOUNT / "token").write_text(short)
    schema(*roll(), code=4, says="Log in to the cluster again")


def a_right_is_missing(platform):
    role = "/apis/rbac.authorization.k8s.io/v1/namespaces/plain/roles/schema"
    rules = api("GET", role)["rules"]
    with unnoticed(platform):
        for resource, code in [("endpointslices", 4), ("pods", 5)]:
            api("PATCH", role, {"rules": [rule for rule in rules if rule["resources"] != [resource]]})
            try:
                assert resource in schema(*roll(), code=code, says="Grant that right")
            finally:
                api("PATCH", role, {"rules": rules})


def patches_conflict(platform):
    def meanwhile(seconds, patch):
        def work():
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline:
                api("PATCH", f"{platform.core}/pods/db-0", patch())

        return once("drain_started", threading.Thread(target=work).start)

    with unnoticed(platform):
        code, text = watched(roll(), meanwhile(3, lambda: {"metadata": {"annotations": {"busy": str(time.time())}}}))
        assert code == 0, text
        code, text = watched(roll(), meanwhile(15, lambda: {"metadata": {"labels": {"galera-serving": "true"}}}))
        assert code == 5 and "Something else keeps changing it" in text, text


def the_api_server_is_away(platform):
    def away():
        rig.processes["apiserver"].kill()
        back.start()

    back = threading.Timer(20, rig.start_api_server)
    with unnoticed(platform):
        code, text = watched(roll(), once("drained", away))
        back.join()
        print(f"  exit {code}")
        if code != 0:
            # The controllers can take a minute to find the API server again. Until then, no pod returns to its Service.
            assert code == 6 and "does not answer" in text, text
            until("the controllers", lambda: platform.endpoints())
            schema("resume", "--yes")


def a_pod_is_evicted(platform):
    def evict():
        rig.stop_server("db-1")
        api("DELETE", f"{platform.core}/pods/db-1", {"gracePeriodSeconds": 0})
        rig.start_server("db-1", f"10.244.0.{20 + next(numbers)}")

    with unnoticed(platform):
        code, text = watched(roll(), once("drained", evict, "db-1"))
        print(f"  exit {code}")
        if code != 0:
            assert code == 6, text
            until("db-1", lambda: rig.is_synced("db-1"))
            schema("resume", "--yes")


def the_old_script(platform):
    config, script = (HOME / "schema.toml").read_text(), JOB.parents[1] / "balancer/kubernetes-label.sh"
    (HOME / "schema.toml").write_text(config.split("kind =")[0] + f'kind = "command"\ncommand = ["{script}"]\n')
    with unnoticed(platform):
        schema(*roll(), env={**os.environ, "KUBECTL": f"kubectl --kubeconfig {HOME}/admin.json -n plain"})


TRIALS = [
    *((trial, name) for trial in (a_roll, killed_and_resumed, killed_and_aborted) for name in rig.PLATFORMS),
    *((trial, "operator") for trial in (refusals, init_from_outside, a_retried_job, a_pod_is_evicted)),
    *((trial, "plain") for trial in (a_token_expires, a_right_is_missing, patches_conflict, the_old_script, a_pod_is_evicted, the_api_server_is_away)),
]


def main():
    sys.stdout.reconfigure(line_buffering=True)
    rig.up()
    define_mariadb()
    platforms, failed = {name: Platform(name) for name in rig.PLATFORMS}, 0
    for trial, name in TRIALS:
        title, started = f"{trial.__name__}:{name}", time.monotonic()
        if sys.argv[1:] and not any(word in title for word in sys.argv[1:]):
            continue
        print(title)
        with platforms[name] as platform:
            configure(platform)
            try:
                trial(platform)
                print(f"  ok, {time.monotonic() - started:.0f} s")
            except AssertionError:
                failed += 1
                print(f"{traceback.format_exc()}  FAILED")
                subprocess.run(["schema", "abort", "--yes"], check=False, cwd=HOME, env=INSIDE, capture_output=True)
        for (index,) in sql("db-0", "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_name = 'big' AND non_unique"):
            sql("db-0", f"DROP INDEX {index} ON app.big")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
