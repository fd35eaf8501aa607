"""Runs pdoc, adapted to two habits of the Python library.  The arguments are pdoc's."""
import re

import pdoc.__main__
import pdoc.doc
import pdoc.docstrings

PARAMETER = re.compile(r"(\w+)(?:  +|\n +)(?=\S)")
convert = pdoc.docstrings.convert


def list_members(cls: pdoc.doc.Class) -> list[pdoc.doc.Doc]:
    """Classes such as Client inherit their constructor and some methods from a base in a private module, which has no page."""
    own = cls.taken_from, (cls.modulename, cls.qualname)
    return sorted((member for member in cls.members.values() if is_shown(member, own)), key=lambda one: one.name != "__init__")


def is_shown(member: pdoc.doc.Doc, own: tuple[tuple[str, str], ...]) -> bool:
    origin = member.taken_from[0], member.taken_from[1].rpartition(".")[0]
    return origin in own or origin[0].startswith("assent._") and (member.name == "__init__" or bool(member.docstring))


def format_parameters(docstring: str) -> str:
    """Parameters that are aligned in two columns become a list."""
    return "\n\n".join(re.sub(rf"(?m)^{PARAMETER.pattern}", r"- `\1`: ", re.sub(r"(?m)^ +", "  ", block))
                       if PARAMETER.match(block) else block for block in docstring.split("\n\n"))


if __name__ == "__main__":
    pdoc.doc.Class.own_members = property(list_members)
    pdoc.docstrings.convert = lambda docstring, *rest: convert(format_parameters(docstring), *rest)
    pdoc.__main__.cli()
