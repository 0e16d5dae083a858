package faultstore_test

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/storetest"
	"github.com/strandline/strandline/objstore"
)

func TestConformanceWithoutFaults(t *testing.T) {
	storetest.Run(t, func(*testing.T) objstore.Driver {
		return faultstore.Wrap(memstore.New(memstore.Options{MinPart: 100}), nil)
	})
}
