package assenttest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/gofrs/flock"
)

const lockTimeout = 10 * time.Minute

// heldLocks has the subjects that this process has locked. Its tests are not parallel, but may be nested.
var heldLocks sync.Map

// lockAmongProcesses keeps the tests of other packages from using a database or a node until this test has ended.
func lockAmongProcesses(t testing.TB, subject string) {
	t.Helper()
	if _, isHeld := heldLocks.LoadOrStore(subject, true); isHeld {
		return
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%d\n%s", os.Getuid(), subject))
	lock := flock.New(filepath.Join(os.TempDir(), fmt.Sprintf("assent-test-%x.lock", hash[:8])))
	locked := make(chan error, 1)
	go func() { locked <- lock.Lock() }()
	t.Cleanup(func() { heldLocks.Delete(subject) })
	select {
	case err := <-locked:
		if err != nil {
			t.Fatalf("assenttest: the lock of %s: %v", subject, err)
		}
		t.Cleanup(func() { _ = lock.Unlock() })
	case <-time.After(lockTimeout):
		go func() {
			<-locked
			_ = lock.Unlock()
		}()
		t.Fatalf("assenttest: another test process has been using %s for 10 minutes: give each package one of its own", subject)
	}
}
