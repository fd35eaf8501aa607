// Package sqlstate reads the errors that a database server has sent.
package sqlstate

import (
	"errors"
	"regexp"
	"slices"
)

// go-sql-driver/mysql has no method for the state.
var mySQLPattern = regexp.MustCompile(`^Error \d+ \((\w{5})\): `)

// A strict session gets InnoDB's own number, 159.
var newerTablePattern = regexp.MustCompile(`^Error (1412|159)\b`)

// IsTableNewerThanSnapshot reports whether MariaDB or MySQL has refused to read a table that was created or rebuilt
// during the transaction. The transaction goes on, and can still insert there.
func IsTableNewerThanSnapshot(err error) bool {
	return err != nil && newerTablePattern.MatchString(err.Error())
}

// Read returns the SQLSTATE of an error of pgx, lib/pq or go-sql-driver/mysql, and "" for any other error.
func Read(err error) string {
	var coded interface{ SQLState() string }
	if err == nil {
		return ""
	} else if errors.As(err, &coded) {
		return coded.SQLState()
	} else if parts := mySQLPattern.FindStringSubmatch(err.Error()); parts != nil {
		return parts[1]
	}
	return ""
}

// IsRefusal takes the error of the COMMIT statement itself, in a session that has survived it. Such a response means
// that the server has rolled back, unless a pooler or a distributed database says that it has lost the outcome.
func IsRefusal(err error) bool {
	const connectionException, operatorIntervention, generalError, completionUnknown = "08", "57", "HY", "40003"
	state := Read(err)
	return len(state) == 5 && state != completionUnknown &&
		!slices.Contains([]string{connectionException, operatorIntervention, generalError}, state[:2])
}
