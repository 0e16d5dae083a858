package stranded_test

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
)

// repeating remembers the last update, so that a test can deliver it again.
type repeating struct {
	*memory.Catalog
	last []catalog.StateChange
}

func (r *repeating) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	r.last = changes
	return r.Catalog.UpdateState(ctx, changes...)
}

func TestLateDeleteKeepsANewerMark(t *testing.T) {
	ctx, cat := t.Context(), &repeating{Catalog: memory.New(memory.Options{})}
	mark, own := stranded.MirrorMark{Holder: stranded.Holder{Epoch: 1, Term: 1}, Server: lostcommits.Server{Session: "1"}}, new(stranded.OwnMarks)
	list := func(err error) []stranded.MirrorMark {
		t.Helper()
		marks, listErr := stranded.MirrorMarks(ctx, cat, mark.Chain(), 2)
		if err = errors.Join(err, listErr); err != nil {
			t.Fatal(err)
		}
		return marks
	}
	for who, remove := range map[string]func(stranded.MirrorMark) error{
		"its holder":         func(m stranded.MirrorMark) error { return own.Update(ctx, cat, m.Delete()) },
		"a restarted holder": func(m stranded.MirrorMark) error { return new(stranded.OwnMarks).Update(ctx, cat, m.Delete()) },
		"a later term":       func(m stranded.MirrorMark) error { return m.Retire(ctx, cat) },
	} {
		if stored := list(own.Update(ctx, cat, mark.Put())); len(list(remove(stored[0]))) != 0 {
			t.Errorf("%s left the mark", who)
		}
		late := cat.last
		list(own.Update(ctx, cat, mark.Put()))
		if _, err := cat.UpdateState(ctx, late...); len(list(nil)) != 1 {
			t.Errorf("a late delete by %s removed the next mark (%v)", who, err)
		}
	}
}
