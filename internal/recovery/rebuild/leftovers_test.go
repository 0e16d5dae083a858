package rebuild

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

// A delayed upload can bring back an abandoned object that overlaps rows whose recorded object is gone.
func TestAnOldCopyIsHarmlessIfALaterOneHasAllItsRows(t *testing.T) {
	const recorded = "obj/4c0/topics=2Fb=2F0/00000001.000000000000005e~00000002"
	if got := revisionOf(recorded); got != 2 {
		t.Fatalf("the recorded object has revision %d", got)
	}
	for name, c := range map[string]struct {
		revision int32
		later    piece
		reported bool
	}{
		"replaced":        {3, piece{Tally: segment.Tally{First: 94, Last: 200}}, false},
		"cleaned":         {3, piece{Tally: segment.Tally{First: 94, Last: 200}, codec: segment.CodecGapsZstd}, true},
		"corrupt":         {3, piece{Tally: segment.Tally{First: 94, Last: 200}, corrupt: true}, true},
		"only later rows": {3, piece{Tally: segment.Tally{First: 100, Last: 200}}, true},
		"not later":       {2, piece{Tally: segment.Tally{First: 94, Last: 200}}, true},
	} {
		delayed := &piece{Tally: segment.Tally{First: 67, Last: 105}, object: &object{revision: 1}}
		c.later.object = &object{revision: c.revision}
		rows := &track{
			chain: &chain{}, pieces: []*piece{delayed, &c.later}, chosen: []*piece{delayed},
			spans: []span{{first: 94, last: 150, key: recorded}},
		}
		r := &run{contents: newContents()}
		if reported := r.oldCopyIn(rows) != nil; reported != c.reported {
			t.Errorf("%s: reported is %t", name, reported)
		}
	}
}

// A later topic of the same name must not count the rows before such a trim.
func TestATrimThatOutlivesItsStreamIsForgotten(t *testing.T) {
	at := func(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: 1, Seq: seq} }
	for name, c := range map[string]struct{ journaledLast, horizon, want segment.Pos }{
		"forgotten":         {horizon: at(39), want: at(38)},
		"in the journal":    {journaledLast: at(38), horizon: at(39)},
		"after the horizon": {horizon: at(38)},
	} {
		s := &stream{liveFrom: at(39), last: c.journaledLast}
		s.deleteForgotten(c.horizon, nil)
		if s.forgottenTo != c.want {
			t.Errorf("%s: forgotten up to %v, want %v", name, s.forgottenTo, c.want)
		}
	}
}

func TestALaterCopyCanHaveSeveralChunks(t *testing.T) {
	recorded := &span{first: 94, last: 150, key: "obj/4c0/topics=2Fb=2F0/00000001.000000000000005e~00000002"}
	delayed, later := &piece{Tally: segment.Tally{First: 67, Last: 105}, object: &object{revision: 1}}, &object{revision: 3}
	for second, kept := range map[segment.Seq]bool{100: true, 101: false} {
		rows := &track{pieces: []*piece{
			{Tally: segment.Tally{First: second, Last: 200}, object: later},
			delayed,
			{Tally: segment.Tally{First: 94, Last: 99}, object: later},
		}}
		if got := rows.keptLater(recorded, delayed); got != kept {
			t.Errorf("with a second chunk from %d, kept is %t", second, got)
		}
	}
}
