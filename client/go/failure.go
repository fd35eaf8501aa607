package assent

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const maxFailureBytes = 500

// These find the parameters that PostgreSQL, MariaDB, MySQL and pgx quote in their messages, between two groups.
var parameterPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?s)(Duplicate entry )'.*'( for key)`),
	regexp.MustCompile(`(?s)([Ii]ncorrect \w+ value: )'.*?'( for column|$)`),
	regexp.MustCompile(`(?s)((?:invalid input \w+ for [\w ."]+|out of range|malformed \w+ literal): )".*"()`),
	regexp.MustCompile(`(?s)(value )".*"( is out of range)`),
	regexp.MustCompile(`(?s)(unable to encode ).*( into \w+ format for \S+).*`),
}

func hideParameters(message string) string {
	for _, pattern := range parameterPatterns {
		message = pattern.ReplaceAllString(message, "$1?$2")
	}
	return message
}

// findInnermostCause follows the first of several causes.
func findInnermostCause(err error) error {
	const maxDepth = 100 // an error may be its own cause
	for range maxDepth {
		var cause error
		switch wrapper := err.(type) {
		case *OutcomeError:
			cause = wrapper.cause
		case interface{ Unwrap() error }:
			cause = wrapper.Unwrap()
		case interface{ Unwrap() []error }:
			if causes := wrapper.Unwrap(); len(causes) > 0 {
				cause = causes[0]
			}
		}
		if cause == nil {
			break
		}
		err = cause
	}
	return err
}

// describeError returns the text that the cluster stores for operators. It keeps the innermost cause, even if a wrapper
// omits that or is too long.
func describeError(err error) string {
	message, cause := err.Error(), findInnermostCause(err).Error()
	isIncluded := strings.Contains(message, cause)
	message, hidden := hideParameters(message), hideParameters(cause)
	if isIncluded && (len(message) <= maxFailureBytes || !strings.Contains(message, hidden)) {
		return shortenMessage(message)
	}
	const minWrapperBytes = 100
	message = strings.TrimSuffix(message, ": "+hidden)
	space := max(maxFailureBytes-len(hidden)-len(": "), minWrapperBytes)
	return shortenMessage(message[:min(len(message), space)] + ": " + hidden)
}

// codeError reports that the service's code does not fit what is stored, or has a value that cannot be stored.
// Only a deployment helps.
type codeError struct{ error }

func makeCodeError(format string, args ...any) error {
	return codeError{fmt.Errorf("assent: "+format, args...)}
}

func (e codeError) Unwrap() error { return e.error }

// describeToCluster returns the body of a failed callback's response. An error of the application may contain business
// data, so only a test gets its text.
func (c *Client) describeToCluster(subject string, err error) string {
	if mismatch, ok := errors.AsType[codeError](err); ok {
		err = mismatch
	} else if c.test == nil {
		return subject + " has failed; see the service's log"
	}
	return subject + " has failed: " + describeError(err)
}

// shortenMessage returns a text that the cluster accepts.
func shortenMessage(message string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(message[:min(len(message), maxFailureBytes)], "\x00", ""), "")
}
