package assent

// A stored time.Time has the form of RFC 9557, such as 2031-03-10T09:00:00+01:00[Europe/Berlin], because RFC 3339
// keeps only the offset, and AddDate would then miss a change to summer time.

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

const offsetLayout = "-07:00"

var zones sync.Map // by name, because time.LoadLocation reads a file each time

func loadZone(name string) (*time.Location, error) {
	if known, ok := zones.Load(name); ok {
		return known.(*time.Location), nil
	}
	if fixed, err := time.Parse(offsetLayout, name); err == nil {
		_, offset := fixed.Zone()
		return time.FixedZone("", offset), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("%w: install the database of time zones, or import time/tzdata", err)
	}
	zones.Store(name, zone)
	return zone, nil
}

// findLocalZoneName returns "" if the system does not reveal the name.
var findLocalZoneName = sync.OnceValue(func() string {
	if name := time.Local.String(); name != "Local" { // from TZ
		return name
	}
	file, _ := os.Readlink("/etc/localtime")
	_, name, _ := strings.Cut(file, "zoneinfo/")
	return name
})

// formatZone returns the suffix of a time. A local zone without a name keeps only its offset, since another instance
// may have another local zone.
func formatZone(t time.Time) (string, error) {
	_, offset := t.Zone()
	if start, end := t.ZoneBounds(); !start.IsZero() || !end.IsZero() {
		name, isLocal := t.Location().String(), t.Location() == time.Local
		if isLocal {
			name = findLocalZoneName()
		}
		if zone, err := loadZone(name); err == nil {
			if _, theirs := t.In(zone).Zone(); theirs == offset && name != "" {
				return "[" + name + "]", nil
			}
		}
		if !isLocal {
			return "", fmt.Errorf("time.LoadLocation cannot restore the zone %q: convert the time with In or UTC", name)
		}
	}
	if offset == 0 {
		return "", nil
	}
	return "[" + t.Format(offsetLayout) + "]", nil
}

func encodeTime(encoder *jsontext.Encoder, t time.Time) error {
	suffix, err := formatZone(t)
	if err != nil {
		return err
	}
	if _, offset := t.Zone(); offset%60 != 0 { // as in old dates; the text has only minutes
		t = t.UTC()
	}
	text, err := t.MarshalText()
	if err != nil {
		return err
	}
	return encoder.WriteToken(jsontext.String(string(text) + suffix))
}

func decodeTime(decoder *jsontext.Decoder, t *time.Time) error {
	var text *string
	if err := jsonv2.UnmarshalDecode(decoder, &text); err != nil || text == nil {
		return err
	}
	instant, name, hasZone := strings.Cut(strings.TrimSuffix(*text, "]"), "[")
	if err := t.UnmarshalText([]byte(instant)); err != nil || !hasZone {
		return err
	}
	zone, err := loadZone(name)
	if err == nil {
		*t = t.In(zone)
	}
	return err
}
