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
