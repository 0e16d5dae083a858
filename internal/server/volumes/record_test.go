package volumes

import (
	"slices"
	"strconv"
	"testing"
)

func TestObsoleteRecords(t *testing.T) {
	t.Parallel()
	self := Record{ID: "self", Address: "a"}
	records := []Record{{ID: "safe", Address: "a", Verdict: Safe}, {ID: "crashed", Address: "a"}, {ID: "elsewhere", Address: "b", Verdict: Safe}}
	for i := range maxRecords - 2 {
		records = append(records, Record{ID: strconv.Itoa(i)})
	}
	var got []string
	for _, change := range obsolete(append(records, self), self) {
		got = append(got, change.Key)
	}
	if want := []string{"volumes/safe", "volumes/" + strconv.Itoa(maxRecords-3)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
