package postgres

import "testing"

func TestSingleQueryNeedsNoTransactionBlock(t *testing.T) {
	d := openWith(t, Options{})
	prepareChain(t, d)
	statements := 0
	d.hook = &hook{split: true, before: func(*tx) error { statements++; return nil }, after: func(_ *tx, err error) error { return err }}
	if _, err := d.Chain(t.Context(), testChain); err != nil || statements != 2 {
		t.Errorf("%d statements, want the query and the schema check: %v", statements, err)
	}
}
