package objstore_test

import (
	"context"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

// fixedPages declares ordered listings and returns the given pages.
type fixedPages struct {
	objstore.Driver
	pages [][]string
}

func (f fixedPages) List(_ context.Context, _, _, token string, _ int) (page objstore.Page, _ error) {
	for _, key := range f.pages[len(token)] {
		page.Objects = append(page.Objects, objstore.Info{Key: key})
	}
	if len(token)+1 < len(f.pages) {
		page.Next = token + "+"
	}
	return page, nil
}

func TestListSortedDetectsDisorder(t *testing.T) {
	for _, pages := range [][][]string{{{"a/x", "a-", "b"}}, {{"a/x"}, {"a-", "b"}}} {
		s := newStore(t, fixedPages{mem(t, memstore.Options{}), pages})
		list := func() (got []string, _ error) {
			for o, err := range s.ListSorted(t.Context(), "") {
				if err != nil {
					return nil, err
				}
				got = append(got, o.Key)
			}
			return got, nil
		}
		if len(pages) > 1 {
			_, err := list()
			wantKind(t, err, objstore.ErrUnsupported)
		}
		if got, err := list(); err != nil || !slices.Equal(got, []string{"a-", "a/x", "b"}) {
			t.Errorf("%q: listed %q, %v", pages, got, err)
		}
	}
}
