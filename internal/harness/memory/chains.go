package memory

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func (t *tx) Chain(c segment.Chain) (catalog.ChainRow, error) {
	r, ok := t.chain.get(c)
	if !ok {
		return catalog.ChainRow{}, fmt.Errorf("%w: chain %s; create its topology first", catalog.ErrNotFound, c)
	}
	return copyChain(r), catalog.CheckCursors(r)
}

func (t *tx) Chains() ([]catalog.ChainRow, error) {
	out := make([]catalog.ChainRow, 0, t.chain.n)
	for _, r := range t.chain.all() {
		out = append(out, copyChain(r))
	}
	return out, nil
}

func (t *tx) PutChain(r *catalog.ChainRow) error {
	if err := catalog.CheckCursors(r); err != nil {
		return err
	}
	row := copyChain(r)
	t.chain.set(r.Chain, &row)
	return nil
}

// Terms lists a chain's terms.
func (c *Catalog) Terms(ctx context.Context, ch segment.Chain) (out []catalog.TermRow, err error) {
	err = c.read(ctx, "Terms", func(t *tx) error {
		for k, r := range t.term.from(termKey{ch, 0}) {
			if k.Chain != ch {
				return nil
			}
			out = append(out, *r)
		}
		return nil
	})
	return out, err
}

func (t *tx) Term(c segment.Chain, term segment.Term) (*catalog.TermRow, error) {
	stored, ok := t.term.get(termKey{c, term})
	if !ok {
		return nil, nil
	}
	return new(*stored), nil
}

func (t *tx) BeginTerm(row *catalog.ChainRow) error {
	if _, exists := t.term.get(termKey{row.Chain, row.Term}); exists {
		// A slot of this term was absorbed before the catalog granted the term.
		return fmt.Errorf("%w: term %d of chain %s already exists; run fsck", catalog.ErrCorrupt, row.Term, row.Chain)
	}
	t.mirrorAcquired(row)
	return t.PutTerm(&catalog.TermRow{Chain: row.Chain, Term: row.Term, Owner: row.Owner})
}

func (t *tx) PutTerm(r *catalog.TermRow) error {
	t.term.set(termKey{r.Chain, r.Term}, new(*r))
	return nil
}
