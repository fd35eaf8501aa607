package assent

import (
	"math/big"
	"strings"
	"testing"
	"time"
)

func findEncodingError[T any](value T) error {
	_, _, err := encodeValue(value, storedForm)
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

func TestATimeKeepsItsZone(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, zone := range []*time.Location{berlin, time.UTC, time.FixedZone("", 3600), time.FixedZone("", -9000)} {
		for _, year := range []int{2031, 1850} {
			given := time.Date(year, time.March, 10, 9, 0, 0, 0, zone)
			stored, copied, err := encodeValue([]*time.Time{&given, nil}, storedForm)
			if err != nil || copied[0].AddDate(0, 1, 0).String() != given.AddDate(0, 1, 0).String() || copied[1] != nil {
				t.Errorf("%v comes back from %s as %v, %v", given, stored, copied, err)
			}
		}
	}
	var plain time.Time
	if err := decodeValue([]byte(`"2031-03-10T09:00:00+01:00"`), &plain, storedForm); err != nil || plain.UTC().Hour() != 8 {
		t.Error(plain, err)
	}
	if err := decodeValue([]byte(`"2031-03-10T09:00:00+01:00[No/Where]"`), &plain, storedForm); err == nil {
		t.Error("an unknown zone is ignored")
	}
	if stored, _, _ := encodeValue(time.Unix(0, 0).In(berlin), sharedForm); string(stored) != `"1970-01-01T01:00:00+01:00"` {
		t.Errorf("other services get %s", stored)
	}
}

func TestAStoredFieldThatItsTypeLacksMustBeDeclaredAsRemoved(t *testing.T) {
	type line struct {
		Amount int
		Coupon Removed `json:",omitzero"`
	}
	var lines []line
	if err := decodeValue([]byte(`[{"Cents": 2500}]`), &lines, storedForm); err == nil || !strings.Contains(err.Error(), "Cents") {
		t.Error(err)
	}
	if err := decodeValue([]byte(`[{"Amount": 7, "Coupon": {"code": 1}}]`), &lines, storedForm); err != nil || lines[0].Amount != 7 {
		t.Error(lines, err)
	}
	if stored, _, err := encodeValue(lines, storedForm); err != nil || string(stored) != `[{"Amount":7}]` {
		t.Errorf("%s, %v", stored, err)
	}
	if err := findEncodingError(struct{ Coupon Removed }{}); err == nil || !strings.Contains(err.Error(), "omitzero") {
		t.Error(err)
	}
}
