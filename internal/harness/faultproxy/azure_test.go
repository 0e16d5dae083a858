//go:build unix

package faultproxy

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/harness/azurite"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/objstore/azurestore"
)

func azureCell(t *testing.T, server *azurite.Server) *cell {
	t.Helper()
	proxy, err := Start(Config{Upstream: "http://" + server.Address})
	if err != nil {
		t.Fatal(err)
	}
	path := server.NewContainer(t) + "/tier"
	through, throughErr := azurestore.Open(t.Context(), azurite.URL(proxy.Endpoint(), path))
	direct, directErr := azurestore.Open(t.Context(), azurite.URL(server.Address, path))
	if err := errors.Join(throughErr, directErr); err != nil {
		t.Fatal(err, proxy.Close())
	}
	t.Cleanup(func() {
		if err := errors.Join(through.Close(), direct.Close(), proxy.Close()); err != nil {
			t.Error(err)
		}
	})
	return &cell{proxy: proxy, through: through, direct: direct}
}

func TestAzure(t *testing.T) {
	server := azurite.ForTest(t)
	t.Run("ConformanceUnderFaults", func(t *testing.T) { conformUnderFaults(t, azureCell(t, server)) })
	t.Run("Sweep", func(t *testing.T) {
		swept := forms
		if !effort.Exhaustive() {
			swept = forms[1:2] // each form takes Azurite several CPU seconds
		}
		azureCell(t, server).sweep(t, swept)
	})
}
