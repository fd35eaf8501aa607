package assent

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

func TestLabelsNameOnlyWhatIsKnown(t *testing.T) {
	for expected, labels := range map[string]fields{
		"map[undoName:Close]":                 labelUndo(new(Service[int]).Close),
		"map[undoName:shortenLabel]":          labelUndo(shortenLabel),
		"map[]":                               labelUndo(func() {}),
		"map[shape:object type:assent.State]": labelType(reflect.TypeFor[State]()),
		"map[shape:number type:int64]":        labelType(reflect.TypeFor[int64]()),
		"map[type:time.Time]":                 labelType(reflect.TypeFor[time.Time]()),
	} {
		if found := fmt.Sprint(labels); found != expected {
			t.Error(found, expected)
		}
	}
}
