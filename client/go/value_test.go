package assent

import (
	"math/big"
	"strings"
	"testing"
	"time"
)

func findEncodingError[T any](value T) error {
	_, _, err := encodeValue(value)
	return err
}

func TestAValueThatJSONKeepsIsAccepted(t *testing.T) {
	type line struct {
		Placed time.Time
		Cents  *big.Int
		Tags   []string `json:",omitempty"`
		Counts map[int]uint64
		Raw    []byte
		cache  *int
	}
	for _, err := range []error{
		findEncodingError([]line{{time.Now(), big.NewInt(1 << 62), []string{}, map[int]uint64{1: 1<<64 - 1}, []byte{0xff}, nil}, {}}),
		findEncodingError(map[string]any{"cents": 30, "tags": []string{"new"}, "none": nil}),
	} {
		if err != nil {
			t.Error(err)
		}
	}
}

func TestAValueThatJSONChangesIsRefused(t *testing.T) {
	type money struct{ cents int64 }
	type charge struct{ Amounts []money }
	for path, err := range map[string]error{
		"charge.Amounts[1].cents": findEncodingError(charge{[]money{{}, {30}}}),
		"[...]":                   findEncodingError(map[string]any{"account": 9007199254740993}),
		"string":                  findEncodingError("\xff"),
		"[0]":                     findEncodingError([]any{struct{ Cents int }{30}}),
	} {
		if err == nil || !strings.Contains(err.Error(), path) {
			t.Error(path, err)
		}
	}
}
