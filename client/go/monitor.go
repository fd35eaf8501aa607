package assent

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"unicode"
)

var (
	errOwnCommit = errors.New("assent: the library begins and commits this transaction: return nil to commit it")
	errOwnAbort  = errors.New("assent: the function has tried to roll its transaction back: return an error instead")
	errSavepoint = errors.New("assent: a savepoint around a step was rolled back, which does not undo that step")
	errEnded     = errors.New("assent: the database transaction has ended before its function, so some of its work may have committed")
)

// Monitor follows what the application does with a transaction of the library. Only adapters need it. Its methods
// accept a nil Monitor.
type Monitor struct {
	dialect Dialect

	mu          sync.Mutex
	steps       int  // so far, here and in called services
	isTakenOver bool // the start of a process, which no savepoint has rolled back, takes those steps
	savepoints  []savepoint
	isSuspect   bool // a statement may have ended the transaction, so the database must be asked
	failure     error
}

type savepoint struct {
	name        string
	steps       int
	isTakenOver bool
}

// cutWord returns the first word of a statement after any comments, in lower case, and the rest.
func cutWord(text string) (word, rest string) {
	for {
		text = strings.TrimLeft(text, " \t\r\n(\"`")
		if strings.HasPrefix(text, "--") || strings.HasPrefix(text, "#") {
			_, text, _ = strings.Cut(text, "\n")
		} else if strings.HasPrefix(text, "/*") {
			_, text, _ = strings.Cut(text, "*/")
		} else {
			break
		}
	}
	rest = strings.TrimLeftFunc(text, func(r rune) bool { return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r) })
	return strings.ToLower(text[:len(text)-len(rest)]), rest
}

// skipWords returns the first word that is none of the optional ones, and the rest.
func skipWords(text string, optional ...string) (word, rest string) {
	for word, rest = cutWord(text); slices.Contains(optional, word); {
		word, rest = cutWord(rest)
	}
	return word, rest
}

// Check must precede each statement of the application, including those that the driver sends for a nested
// transaction. It refuses a statement that would end the transaction.
func (m *Monitor) Check(statement string) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure == errEnded {
		return errEnded
	}
	verb, rest := cutWord(statement)
	if strings.Contains(strings.TrimRight(rest, "; \t\r\n"), ";") {
		m.isSuspect = m.isSuspect || m.dialect == PostgreSQL || strings.Contains(strings.ToLower(rest), "commit")
	}
	switch verb {
	case "select", "insert", "update", "delete", "replace", "with":
	case "begin":
		if next, _ := cutWord(rest); next != "not" { // BEGIN NOT ATOMIC is a block
			return errOwnCommit
		}
	case "commit", "end", "start":
		return errOwnCommit
	case "prepare": // PREPARE TRANSACTION
		m.isSuspect = m.isSuspect || m.dialect == PostgreSQL
	case "savepoint":
		name, _ := cutWord(rest)
		m.savepoints = append(m.savepoints, savepoint{name, m.steps, m.isTakenOver})
	case "release":
		if i := m.findSavepoint(rest); i >= 0 {
			m.savepoints = m.savepoints[:i]
		}
	case "rollback", "abort":
		return m.noteRollback(rest)
	default: // MySQL commits before DDL, and a procedure may do so
		m.isSuspect = m.isSuspect || m.dialect == MySQL
	}
	return nil
}

func (m *Monitor) findSavepoint(clause string) int {
	name, _ := skipWords(clause, "savepoint")
	for i, set := range slices.Backward(m.savepoints) {
		if set.name == name {
			return i
		}
	}
	return -1
}

func (m *Monitor) noteRollback(clause string) error {
	word, rest := skipWords(clause, "work", "transaction")
	if word != "to" {
		m.failure = errOwnAbort
		return errOwnAbort
	}
	var earlier savepoint
	if i := m.findSavepoint(rest); i >= 0 {
		earlier, m.savepoints = m.savepoints[i], m.savepoints[:i+1]
	}
	if m.isTakenOver = earlier.isTakenOver; m.steps > earlier.steps {
		m.failure = errSavepoint
	}
	return nil
}

// NoteEnd records that the database is no longer in the transaction, although the library has not ended it. It
// returns the error for the application.
func (m *Monitor) NoteEnd() error {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.failure = errEnded
	}
	return errEnded
}

func (m *Monitor) countStep() {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.steps++
	}
}

// setTakeover returns the earlier value.
func (m *Monitor) setTakeover(isTakenOver bool) (wasTakenOver bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wasTakenOver, m.isTakenOver = m.isTakenOver, isTakenOver
	return wasTakenOver
}

func (m *Monitor) hasTakeover() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isTakenOver
}

// read returns a failure if the transaction must not commit.
func (m *Monitor) read() (isSuspect bool, failure error) {
	if m == nil {
		return false, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isSuspect, m.failure
}
