package assent

// A start has texts by which the console explains a process to operators.

import (
	"reflect"
	"regexp"
	"runtime"
	"strings"
)

const maxLabelBytes = 128

var anonymousPattern = regexp.MustCompile(`^(func)?[0-9]+$`)

func shortenLabel(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLabelBytes)], "")
}

// labelUndo has no member for an anonymous function.
func labelUndo(undo any) fields {
	path := runtime.FuncForPC(reflect.ValueOf(undo).Pointer()).Name()
	path = strings.TrimSuffix(strings.TrimSuffix(path, "-fm"), "[...]") // of a method value, or a generic function
	if name := path[strings.LastIndex(path, ".")+1:]; name != "" && !anonymousPattern.MatchString(name) {
		return fields{"undoName": shortenLabel(name)}
	}
	return fields{}
}

// labelType names the type of a signal's value, and its kind of JSON if that is known.
func labelType(t reflect.Type) fields {
	members := fields{"type": shortenLabel(t.String())}
	switch kind := t.Kind(); {
	case decodesItself(t):
	case t == reflect.TypeFor[struct{}]():
		members["shape"] = "null"
	case kind == reflect.Struct || kind == reflect.Map:
		members["shape"] = "object"
	case kind == reflect.Array || (kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8):
		members["shape"] = "array"
	case kind == reflect.String:
		members["shape"] = "string"
	case kind == reflect.Bool:
		members["shape"] = "boolean"
	case readNumber(reflect.Zero(t)) != nil:
		members["shape"] = "number"
	}
	return members
}
