package importwire

import (
	"slices"
	"testing"
)

func FuzzParseCheckpoint(f *testing.F) {
	valid := Checkpoint{TopicID: [16]byte{1}, Offsets: []int64{0, 1 << 40}}.String()
	for _, seed := range []string{"", valid, valid + " -1", valid[:32], valid[2:]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseCheckpoint(text)
		if err != nil {
			return
		}
		again, err := ParseCheckpoint(c.String())
		if err != nil || again.TopicID != c.TopicID || !slices.Equal(again.Offsets, c.Offsets) || slices.Min(c.Offsets) < 0 {
			t.Errorf("%q became %v, and then %v, %v", text, c, again, err)
		}
	})
}

func TestACheckpointCoversOnlyItsOwnPartitions(t *testing.T) {
	c := Checkpoint{TopicID: [16]byte{1}, Offsets: []int64{7}}
	got := []int64{c.Offset(c.TopicID, 0), c.Offset(c.TopicID, 1), c.Offset([16]byte{2}, 0)}
	if !slices.Equal(got, []int64{7, 0, 0}) {
		t.Errorf("got %v", got)
	}
}
