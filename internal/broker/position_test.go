package broker

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

// TestPositionOf: a bare seq is of the server's epoch, EPOCH.SEQ of its own, and neither is
// held against a history.
func TestPositionOf(t *testing.T) {
	for text, want := range map[string]segment.Pos{
		"7": {Epoch: 2, Seq: 7}, "1.7": {Epoch: 1, Seq: 7}, "3.18446744073709551615": {Epoch: 3, Seq: 18446744073709551615},
	} {
		if got, err := ParseAfter("after", text, 2); err != nil || got.Token != nil || got.Pos != want {
			t.Errorf("%s: %v, %v, %v", text, got.Pos, got.Token, err)
		}
	}
	if got, err := ParseAfter("after", "e1.t4.7", 2); err != nil || got.Token == nil || got.Pos != (segment.Pos{Epoch: 1, Seq: 7}) {
		t.Errorf("a token: %v, %v, %v", got.Pos, got.Token, err)
	}
	for _, text := range []string{"0", "1.0", "0.1", "1.", ".1", "+1", "+1.1", "1.+1", "1.2.3", "4294967296.1", "-1", "x", "1.x"} {
		if got, err := ParsePosition("from", text, 2); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}
