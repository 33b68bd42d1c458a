"""A client of the Model Context Protocol's own makers talks to `schema mcp`. Arguments: the program, its configuration."""

import asyncio
import json
import sys

from mcp import Client, MCPError, StdioServerParameters

PROGRAM, CONFIG = sys.argv[1:]


def text(result):
    return "\n".join(part.text for part in result.content)


async def main():
    server = StdioServerParameters(command=PROGRAM, args=["--config", CONFIG, "mcp"])
    async with Client(server, read_timeout_seconds=60) as client:
        await client.send_ping()
        tools = {tool.name: tool for tool in (await client.list_tools()).tools}
        assert {"lint", "plan", "status", "verify", "uses"} <= set(tools), tools
        assert all(tool.annotations.read_only_hint for tool in tools.values())

        migration = "CREATE TABLE app.new (id INT)"
        linted = await client.call_tool("lint", {"sql": migration, "filename": "1.sql"})
        rules = [finding["rule"] for finding in json.loads(linted.content[0].text)["findings"]]
        assert not linted.is_error and "missing-primary-key" in rules, rules

        change = "ALTER TABLE app.t ADD COLUMN n INT"
        # Without the cluster the table is unknown, and the worst case counts.
        for more, method in [({}, "TOI"), ({"server_version": "10.11.19"}, "REFUSE")]:
            planned = await client.call_tool("plan", {"sql": change, **more})
            statement = json.loads(planned.content[0].text)["statements"][0]
            assert statement["object"] == "app.t" and statement["method"] == method, statement

        rows = await client.call_tool("verify", {"rows": True, "table": ["app.t"]})
        assert json.loads(rows.content[0].text)["rows"]["verdict"] == "equal", rows
        status, verified = await asyncio.gather(client.call_tool("status", {}), client.call_tool("verify", {}))
        assert json.loads(status.content[0].text)["complete"], text(status)
        assert json.loads(verified.content[0].text)["converged"], text(verified)

        used = json.loads((await client.call_tool("uses", {"name": "t.id", "database": "app"})).content[0].text)
        assert {"kind": "view", "name": "app.v", "use": "names"} in used["objects"], used
        # A name is no option, whatever it begins with.
        odd = await client.call_tool("uses", {"name": "--help"})
        assert odd.is_error and "is not the name" in text(odd), text(odd)

        # What the command says when it fails is an answer for the assistant; a wrong call is an error of the protocol.
        failed = await client.call_tool("plan", {"sql": "ALTER TABLE t ADD"})
        assert failed.is_error and "Nothing was changed" in text(failed), text(failed)
        for name, arguments in [("apply", {"sql": change}), ("plan", {}), ("plan", {"sql": change, "yes": True})]:
            try:
                wrong = await client.call_tool(name, arguments)
            except MCPError as error:
                assert error.code == -32602, error
            else:
                raise AssertionError(f"{name} {arguments} was taken: {wrong}")


asyncio.run(asyncio.wait_for(main(), 120))
print("all answered")
