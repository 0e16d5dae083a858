package main

import (
	"strings"
	"testing"
)

func TestEndsAsImported(t *testing.T) {
	holes := strings.Repeat(".", 100)
	for _, k := range []struct {
		name, original, imported string
		compacted, want          bool
	}{
		{"empty", "", "x", false, true},
		{"continued", "ab.", "ab.xy", false, true},
		{"expired in Kafka", "__", "abx", false, true},
		{"expired in Strandline", "ab", "___y", false, true},
		{"cleaned in Kafka", "a..", "abBx", true, true},
		{"cleaned in Strandline", "ab", "a.b", true, true},
		{"written only in Kafka", "abc", "ab", false, false},
		{"written in both", "abc", "abxy", false, false},
		{"written before many holes", "ac" + holes, "ax" + holes, false, false},
		{"aborted in Kafka", "ab..", "abxyz", false, false},
		{"aborted in a compacted topic", "ab..", "abxyz", true, false},
	} {
		ctx := t.Context()
		original, imported := openReader(ctx, &memoryLog{text: k.original}, true), openReader(ctx, &memoryLog{text: k.imported}, true)
		if got := endsAsImported(ctx, original, imported, k.compacted); got != k.want {
			t.Errorf("%s: got %t", k.name, got)
		}
	}
}
