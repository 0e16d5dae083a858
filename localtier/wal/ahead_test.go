package wal_test

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/powercut"
)

// A sync that also stores a new file length takes one more disk write.
func TestSmallGroupsRarelyGrowTheFile(t *testing.T) {
	const warmUp, writes, most = 16, 30, 3
	fsys, row := powercut.New(), strings.Repeat("x", 17<<10)
	l, _ := open(t, fsys)
	begin(t, l)
	for range warmUp {
		mustPut(t, l, row)
	}
	lengths := map[int]bool{}
	for range writes {
		mustPut(t, l, row)
		lengths[len(mustRead(t, fsys, segFile(1)))] = true
	}
	if len(lengths) > most {
		t.Errorf("the file had %d lengths in %d writes, want at most %d", len(lengths), writes, most)
	}
	mustClose(t, l)
}

func TestAShortBusySegmentRarelyGrowsTheFile(t *testing.T) {
	fsys := powercut.New()
	l := fresh(t, fsys)
	for i, most := range []int{17, 1} { // the second segment profits from the first
		lengths := map[int]bool{}
		for range 100 {
			end := mustPut(t, l, "row")
			lengths[len(mustRead(t, fsys, segFile(end.Segment)))] = true
		}
		if len(lengths) > most {
			t.Errorf("segment %d had %d lengths, want at most %d", i+1, len(lengths), most)
		}
		mustSeal(t, l)
	}
	mustClose(t, l)
}
