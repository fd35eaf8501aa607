"""kinds.py finds each breach of its rules in a small tree."""
import tempfile
from pathlib import Path

import kinds

T = kinds.FOLDER
FILES = {
    kinds.QUESTIONS: "struct txn_views {\n    bool has_name;\n    void (*show)(int a);\n    void (*hide)(int a);\n};\n"
                     "enum txn_kind_id {\n    TXN_KIND_SAGA,\n    TXN_KIND_CALL,\n    TXN_KIND_NR\n};\n",
    T + "saga/kind.c": "const struct txn_views saga_views = {\n    .has_name = false,\n    .show = nullptr,\n};\n",
    T + "saga/saga.c": "t->mode == TXN_MODE_SAGA && t->saga.held",
    T + "nest.c": "t->mode == TXN_MODE_SAGA || t.process.is_call || mode < TXN_MODE_NR /* t->saga.held */",
}
USES = [(T + "nest.c", "saga_back", [T + "saga/saga.c"]), ("statemachine/dispatch/kinds.c", "saga_views", [T + "saga/kind.c"])]

with tempfile.TemporaryDirectory() as root:
    for name, text in FILES.items():
        Path(root, name).parent.mkdir(parents=True, exist_ok=True)
        Path(root, name).write_text(text, encoding="utf-8")
    faults = [fault.replace(T, "") for fault in kinds.find_faults(root, list(FILES), USES)]
assert faults == ["call/ has no kind.c", "nest.c passes over the table of kinds to saga/saga.c (saga_back)",
                  "saga/kind.c: saga_views lacks hide", "saga/kind.c: saga_views lacks show",
                  "nest.c tests a kind by itself: == TXN_MODE_SAGA", "nest.c tests a kind by itself: .process.is_call"], faults
