package assent

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"math/big"
	"reflect"
)

const maxResultBytes = 64 << 10

// The forms of JSON. Only the service that has stored a value reads it, whereas others read and write a shared one.
var (
	sharedForm = json.DefaultOptionsV1()
	// observedForm is for a stored value on which no decision depends.
	observedForm = jsonv2.JoinOptions(sharedForm, jsonv2.WithMarshalers(jsonv2.MarshalToFunc(encodeTime)),
		jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(decodeTime)))
	storedForm = jsonv2.JoinOptions(observedForm, jsonv2.RejectUnknownMembers(true))
)

// Removed is the type of a field that stored values may still have, and that the code no longer needs:
//
//	Coupon assent.Removed `json:",omitzero"`
//
// A stored field that its type lacks fails the callback, or stops the process, because the code would otherwise act on
// a part of the value. To rename a field, keep its stored name in the tag.
type Removed struct{}

// UnmarshalJSON discards the stored value.
func (*Removed) UnmarshalJSON([]byte) error { return nil }

// MarshalJSON fails, so that new values never have the field.
func (Removed) MarshalJSON() ([]byte, error) {
	return nil, errors.New(`assent: a Removed field needs the option omitzero in its tag`)
}

// decodeValue leaves the value as it is if nothing was stored.
func decodeValue(stored json.RawMessage, value any, form json.Options) error {
	if len(stored) == 0 {
		return nil
	}
	return jsonv2.Unmarshal(stored, value, form)
}

// encodeValue also returns the value as a callback will get it. The action and its caller get that copy too, so
// it fails if JSON has lost any part.
func encodeValue[T any](value T, form json.Options) (stored json.RawMessage, copied T, err error) {
	if stored, err = jsonv2.Marshal(value, form); err == nil {
		err = decodeValue(stored, &copied, form)
	}
	if err != nil {
		return nil, copied, err
	}
	if path, isLost := findLoss(reflect.ValueOf(&value).Elem(), reflect.ValueOf(&copied).Elem()); isLost {
		err = fmt.Errorf("JSON does not keep %v%s: use exported fields of concrete types, or implement MarshalJSON and UnmarshalJSON",
			reflect.TypeFor[T](), path)
	}
	return stored, copied, err
}

func encodeResult[R any](result R, form json.Options) (json.RawMessage, R, error) {
	stored, copied, err := encodeValue(result, form)
	if err != nil {
		err = fmt.Errorf("assent: the result of a step: %w", err)
	} else if len(stored) > maxResultBytes-len(`{"value":}`) {
		err = errors.New("assent: the result of a step has more than 64 KiB as JSON")
	}
	return stored, copied, err
}

// encodeProcessValue is for an input, a signal, or the result of a call or a process.
func encodeProcessValue[T any](subject string, value T) (json.RawMessage, error) {
	stored, _, err := encodeValue(value, storedForm)
	if err != nil {
		return nil, makeCodeError("%s: %w", subject, err)
	} else if len(stored) > maxResultBytes {
		return nil, makeCodeError("%s has more than 64 KiB as JSON", subject)
	}
	return stored, nil
}

// decodesItself is true for types such as time.Time, whose copies are equivalent without having equal fields.
func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return t.PkgPath() != "" &&
		(pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()))
}

// readNumber returns nil for another kind of value.
func readNumber(v reflect.Value) *big.Rat {
	switch {
	case v.CanInt():
		return new(big.Rat).SetInt64(v.Int())
	case v.CanUint():
		return new(big.Rat).SetUint64(v.Uint())
	case v.CanFloat():
		return new(big.Rat).SetFloat64(v.Float())
	}
	return nil
}

func isEmpty(v reflect.Value) bool {
	return !v.IsValid() || ((v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0)
}

func dereference(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// findLoss returns the path of a part that differs. Within an interface the copy has the types of JSON, such as
// float64 for an int, which is no loss while it has the same value.
func findLoss(given, copied reflect.Value) (path string, isLost bool) {
	given, copied = dereference(given), dereference(copied)
	if isEmpty(given) || isEmpty(copied) {
		return "", isEmpty(given) != isEmpty(copied)
	}
	isSameType := given.Type() == copied.Type()
	if isSameType && decodesItself(given.Type()) {
		return "", false
	}
	switch given.Kind() {
	case reflect.Struct:
		if !isSameType {
			return "", true
		}
		return findLostField(given, copied)
	case reflect.Slice, reflect.Array:
		if (!isSameType && copied.Kind() != reflect.Slice) || given.Len() != copied.Len() {
			return "", true
		}
		for i := range given.Len() {
			if path, isLost := findLoss(given.Index(i), copied.Index(i)); isLost {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
		return "", false
	case reflect.Map:
		return findLostEntry(given, copied)
	case reflect.String:
		return "", copied.Kind() != reflect.String || given.String() != copied.String()
	case reflect.Bool:
		return "", copied.Kind() != reflect.Bool || given.Bool() != copied.Bool()
	case reflect.Func:
		return "", !given.IsNil()
	}
	if isSameType {
		return "", !given.Equal(copied)
	}
	a, b := readNumber(given), readNumber(copied)
	return "", a == nil || b == nil || a.Cmp(b) != 0
}

func findLostField(given, copied reflect.Value) (path string, isLost bool) {
	t := given.Type()
	for i := range t.NumField() {
		if path, isLost := findLoss(given.Field(i), copied.Field(i)); isLost {
			// The unexported fields of a message of Protocol Buffers are caches.
			if _, isMessage := reflect.PointerTo(t).MethodByName("ProtoReflect"); !isMessage || t.Field(i).IsExported() {
				return "." + t.Field(i).Name + path, true
			}
		}
	}
	return "", false
}

func findLostEntry(given, copied reflect.Value) (path string, isLost bool) {
	if copied.Kind() != reflect.Map || given.Len() != copied.Len() || given.Type().Key() != copied.Type().Key() {
		return "", true
	}
	for entry := given.MapRange(); entry.Next(); {
		other := copied.MapIndex(entry.Key())
		if !other.IsValid() && decodesItself(entry.Key().Type()) {
			continue
		}
		if path, isLost := findLoss(entry.Value(), other); isLost {
			return "[...]" + path, true // a key may be business data
		}
	}
	return "", false
}
