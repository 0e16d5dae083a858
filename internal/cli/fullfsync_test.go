package cli

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
)

func TestFullFsyncIsTheDefault(t *testing.T) {
	t.Parallel()
	var o ownerFlags
	o.register(pflag.NewFlagSet("writer", pflag.ContinueOnError))
	if !o.writerConfig().WAL.FullFsync {
		t.Error("a server does not flush the drive's cache")
	}
	n, err := node.Open(t.Context(), node.Config{Dir: t.TempDir()}, node.ModeCreate)
	stopOnError(t, err)
	if !n.WriterOptions(catalog.Topology{Shards: 1}).Config.WAL.FullFsync {
		t.Error("the library does not flush the drive's cache")
	}
	stopOnError(t, n.Close())
}
