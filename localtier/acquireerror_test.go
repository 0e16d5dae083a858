package localtier

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
)

type fullCatalog struct{ catalog.Catalog }

func (fullCatalog) AcquireChain(context.Context, catalog.Acquire) (catalog.ChainRow, error) {
	return catalog.ChainRow{}, catalog.ErrNoSpace
}

func TestFailedAcquireNamesItsStepOnce(t *testing.T) {
	w := newWorld(t, 1)
	_, err := w.tryOpen("a", func(o *Options) { o.Catalog = fullCatalog{w.cat} })
	if !errors.Is(err, catalog.ErrNoSpace) || strings.Count(err.Error(), "acquire the chain") != 1 {
		t.Error(err)
	}
}
