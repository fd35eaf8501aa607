package assent

import (
	"strings"
	"testing"
)

func TestAMonitorFollowsSavepoints(t *testing.T) {
	for script, expected := range map[string]error{
		"savepoint a|STEP|rollback to a":                                      errSavepoint,
		"/* x */ SAVEPOINT `a`|STEP|-- y\nROLLBACK WORK TO SAVEPOINT A":       errSavepoint,
		"savepoint a|STEP|savepoint a|release a|rollback to a":                errSavepoint,
		"savepoint a|savepoint b|STEP|release savepoint b|rollback to a":      errSavepoint,
		"STEP|savepoint a|rollback to a|savepoint b|STEP|release savepoint b": nil,
		"savepoint a|STEP|savepoint a|rollback to a":                          nil,
		"insert into commits values ('rollback')|begin not atomic do 1; end":  nil,
		"rollback": errOwnAbort,
	} {
		m := &Monitor{dialect: MySQL}
		for statement := range strings.SplitSeq(script, "|") {
			if statement == "STEP" {
				m.countStep()
			} else {
				_ = m.Check(statement)
			}
		}
		if isSuspect, failure := m.read(); failure != expected || isSuspect {
			t.Error(script, failure, isSuspect)
		}
	}
}

func TestATakeoverEndsOnlyWithTheRowOfItsStart(t *testing.T) {
	m := &Monitor{}
	_ = m.Check("savepoint before")
	m.setTakeover(true)
	_ = m.Check("savepoint after")
	for _, name := range []string{"after", "before"} {
		if _ = m.Check("rollback to " + name); m.hasTakeover() != (name == "after") {
			t.Error(name)
		}
	}
}
