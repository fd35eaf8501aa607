package assent

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

type silentWrapper struct{ cause error }

func (silentWrapper) Error() string   { return "the order has failed" }
func (w silentWrapper) Unwrap() error { return w.cause }

func TestAStoredErrorKeepsItsInnermostCause(t *testing.T) {
	cause := errors.New("violates iban_is_unique")
	for err, prefix := range map[error]string{
		fmt.Errorf("store: %w", cause):                            "store",
		errors.Join(silentWrapper{cause}):                         "the order has failed",
		fmt.Errorf("%s: %w", strings.Repeat("long ", 200), cause): strings.Repeat("long ", 95),
	} {
		if text := describeError(err); text != prefix+": "+cause.Error() {
			t.Error(text)
		}
	}
}
