"""Plants every possible fault in a copy of the crate, each behind a switch, so that one build serves a whole draw.

Conditions in the arguments of macros are left out, because they have no syntax tree.
"""

import shutil
from dataclasses import dataclass
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

FOLDERS = ("src/engine", "src/plan")
COMPARISONS = ("==", "!=", "<", "<=", ">", ">=")


@dataclass(frozen=True)
class Fault:
    number: int
    place: str
    change: str
    code: str

    def __str__(self) -> str:
        return f"{self.place}: {self.change} in `{self.code}`"


def plant(crate: Path) -> list[Fault]:
    parser = Parser(Language(tree_sitter_rust.language()))
    faults: list[Fault] = []
    for path in sorted(path for folder in FOLDERS for path in (crate / folder).rglob("*.rs")):
        name = path.relative_to(crate)
        if "tests" not in name.with_suffix("").parts:
            path.write_text(with_switches(parser.parse(path.read_bytes()).root_node, name, faults))
    shutil.copy(Path(__file__).with_name("switch.rs"), crate / "src")
    with (crate / "src/lib.rs").open("a") as library:
        library.write("mod switch;\n")
    return faults


def with_switches(node: Node, file: Path, faults: list[Fault]) -> str:
    """The text of a node with a switch at each of its conditions. These are added to `faults`."""
    source = node.text or b""
    if is_constant(node) or is_test(node):
        return source.decode()
    text, end, operands = "", 0, []
    for child in node.children:
        part = with_switches(child, file, faults)
        text += source[end : child.start_byte - node.start_byte].decode() + part
        end = child.end_byte - node.start_byte
        if child.is_named and not child.is_extra:
            operands.append(part)
    text += source[end:].decode()
    if node.type not in ("binary_expression", "unary_expression"):
        return text

    operator = next(child for child in node.children if not child.is_named)
    number = len(faults)
    is_on, left = f"crate::switch::is_on({number})", f"crate::switch::flip({number}, {operands[0]})"
    if operator.type == "&&":
        change, text = "`||` for `&&`", f"(if {left} {{ {operands[1]} }} else {{ {is_on} }})"
    elif operator.type == "||":
        change, text = "`&&` for `||`", f"(if {left} {{ !{is_on} }} else {{ {operands[1]} }})"
    elif operator.type == "!":
        change, text = "`!` dropped", f"crate::switch::flip({number}, {text})"
    elif operator.type in COMPARISONS:
        change, text = f"`{operator.type}` negated", f"crate::switch::flip({number}, {text})"
    else:
        return text
    row, column = operator.start_point
    faults.append(Fault(number, f"{file}:{row + 1}:{column + 1}", change, " ".join(source.decode().split())[:120]))
    return text


def is_constant(node: Node) -> bool:
    """Whether the compiler evaluates the node, and so cannot read a switch."""
    modifiers = [word.type for child in node.children if child.type == "function_modifiers" for word in child.children]
    return node.type in ("const_item", "const_block") or "const" in modifiers


def is_test(node: Node) -> bool:
    return node.prev_sibling is not None and node.prev_sibling.text == b"#[cfg(test)]"
