"""A control plane, kube-proxy and three Galera nodes, in the empty namespaces of `tests/tools/hosts within`. All end with this process."""

import http.client
import json
import secrets
import shutil
import ssl
import subprocess
import threading
import time
from pathlib import Path

import pymysql

HOME = Path("/run/rig")
ACCOUNT = Path("/run/secrets/kubernetes.io/serviceaccount")
PODS = ["db-0", "db-1", "db-2"]
PLATFORMS = ["plain", "operator", "openstack"]
TOKEN, PASSWORD = secrets.token_hex(16), secrets.token_hex(16)
addresses, servers, processes = {}, {}, {}
own = threading.local()


def sh(command):
    return subprocess.run(command, shell=True, check=True, cwd=HOME, stdout=subprocess.PIPE, text=True).stdout


def start(name, command):
    with open(HOME / f"{name}.log", "a") as log:
        processes[name] = subprocess.Popen(command.split(), cwd=HOME, stdout=log, stderr=log)
    return processes[name]


def until(what, holds, seconds=120):
    deadline = time.monotonic() + seconds
    while True:
        try:
            if holds():
                return
        except (OSError, pymysql.Error):
            pass
        assert time.monotonic() < deadline, f"waited in vain: {what}"
        time.sleep(0.2)


def api(method, path, body=None):
    """The answer of the API server to an administrator. Raises OSError for anything but success."""
    # The server closes a connection that idles.
    if not getattr(own, "connection", None) or time.monotonic() > own.used + 30:
        context = ssl.create_default_context(cafile=HOME / "certs/apiserver.crt")
        own.connection = http.client.HTTPSConnection("127.0.0.1", 6443, context=context, timeout=10)
    own.used = time.monotonic()
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    try:
        own.connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
        answer = own.connection.getresponse()
        text = answer.read()
    except (OSError, http.client.HTTPException) as error:
        own.connection = None
        raise OSError(error) from error
    if answer.status >= 300:
        raise OSError(text.decode())
    return json.loads(text)


def kubectl(arguments):
    return sh(f"kubectl --kubeconfig admin.json {arguments}").strip()


def connect(host):
    return pymysql.connect(host=host, user="dba", password=PASSWORD, autocommit=True, connect_timeout=3, read_timeout=30)


def sql(pod, statement):
    with connect(addresses[pod]) as connection, connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


def is_synced(pod):
    return sql(pod, "SHOW STATUS LIKE 'wsrep_local_state'")[0][1] == "4"


def kubeconfig(name, user):
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": str(HOME / "certs/apiserver.crt")}
    config = {
        "clusters": [{"name": "rig", "cluster": cluster}],
        "users": [{"name": "rig", "user": user}],
        "contexts": [{"name": "rig", "context": {"cluster": "rig", "user": "rig"}}],
        "current-context": "rig",
    }
    (HOME / name).write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
    return str(HOME / name)


def start_api_server():
    start(
        "apiserver",
        """kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
        --endpoint-reconciler-type=none --cert-dir=certs --service-cluster-ip-range=10.96.0.0/24 --service-account-key-file=key
        --service-account-signing-key-file=key --service-account-issuer=rig --token-auth-file=tokens --client-ca-file=client.crt
        --authorization-mode=RBAC --disable-admission-plugins=ServiceAccount --profiling=false""",
    )
    until("the API server", lambda: api("GET", "/api/v1/namespaces/default"))


def start_control_plane():
    sh("openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out client.crt -subj /O=system:masters/CN=admin 2> /dev/null")
    (HOME / "tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    kubeconfig("admin.json", {"token": TOKEN})
    start("etcd", "etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379")
    start_api_server()
    status = {"addresses": [{"type": "InternalIP", "address": "10.244.0.1"}]}
    api("POST", "/api/v1/nodes", {"metadata": {"name": "node1"}, "status": status})
    start(
        "controllers",
        """kube-controller-manager --kubeconfig=admin.json --secure-port=0 --leader-elect=false
        --controllers=endpointslice-controller,statefulset-controller""",
    )
    # By default kube-proxy sets the kernel's limits of connection tracking, which no namespace confines.
    start(
        "proxy",
        """kube-proxy --kubeconfig=admin.json --proxy-mode=nftables --hostname-override=node1 --cluster-cidr=10.244.0.0/24
        --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 --oom-score-adj=0
        --healthz-bind-address=127.0.0.1:10256 --metrics-bind-address=127.0.0.1:10249 --nodeport-addresses=primary""",
    )


def start_server(pod, address, first=False):
    """The hosts file stands in for the cluster's DNS."""
    addresses[pod] = address
    sh(f"ip -n {pod} address flush dev eth0; ip -n {pod} address add {address}/24 dev eth0")
    lines = [f"{ip} {name}.db-internal.{platform}.svc\n" for name, ip in addresses.items() for platform in PLATFORMS]
    (HOME / "hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))
    others = "" if first else ",".join(ip for ip in addresses.values() if ip != address)
    servers[pod] = start(
        pod,
        f"""ip netns exec {pod} mariadbd --no-defaults --user=mysql --datadir={HOME / pod} --socket={HOME / pod}/socket --skip-name-resolve
        --innodb-buffer-pool-size=32M --innodb-log-file-size=8M --binlog-format=ROW --wsrep-on --wsrep-cluster-address=gcomm://{others}
        --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-provider-options=gcache.size=32M --wsrep-node-name={pod}
        --wsrep-node-address={address} --wsrep-sst-method=rsync""",
    )


def stop_server(pod):
    servers[pod].terminate()
    servers[pod].wait()


def start_galera():
    for pod in PODS:
        sh(f"ip netns add {pod}; ip link add {pod} type veth peer name eth0 netns {pod}; ip link set {pod} master pods up")
        sh(f"ip -n {pod} link set eth0 up; ip -n {pod} link set lo up")
    sh(f"mariadb-install-db --no-defaults --user=mysql --skip-test-db --innodb-log-file-size=8M --datadir={HOME}/db-0")
    start_server("db-0", "10.244.0.10", first=True)
    setup = f"""CREATE USER dba IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO dba WITH GRANT OPTION; CREATE DATABASE app;
        CREATE TABLE app.ledger (id BIGINT AUTO_INCREMENT PRIMARY KEY, client INT);
        CREATE TABLE app.big (id INT PRIMARY KEY, a VARCHAR(99)); USE app; INSERT INTO big SELECT seq, SHA1(seq) FROM seq_1_to_30000"""
    client = ["mariadb", "--no-defaults", f"--socket={HOME}/db-0/socket"]
    until("the first node", lambda: subprocess.run(client, input=b"SELECT 1 FROM mysql.db", check=False, capture_output=True).returncode == 0)
    subprocess.run(client, input=setup.encode(), check=True)
    # Copies of a stopped node join without a full state transfer.
    stop_server("db-0")
    for pod in PODS[1:]:
        sh(f"cp -a db-0 {pod}; rm {pod}/galera.cache")
    for index, pod in enumerate(PODS):
        start_server(pod, f"10.244.0.1{index}", first=index == 0)
        until(pod, lambda pod=pod: is_synced(pod))


def up():
    assert len(subprocess.check_output(["ip", "-o", "link"]).splitlines()) == 1, "this network is in use; see tests/bench/kubernetes"
    subprocess.run("mount -t tmpfs tmpfs /run", shell=True, check=True)
    HOME.mkdir()
    ACCOUNT.mkdir(parents=True)
    sh("echo 127.0.0.1 localhost > hosts; mount --bind hosts /etc/hosts")
    sh("ip link add pods type bridge; ip address add 10.244.0.1/24 dev pods; ip link set pods up; ip route add 10.96.0.0/24 dev pods")
    start_control_plane()
    start_galera()
    shutil.copy(HOME / "certs/apiserver.crt", ACCOUNT / "ca.crt")
    (HOME / "password").write_text(PASSWORD)
    (HOME / "password").chmod(0o600)
