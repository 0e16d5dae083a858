package node_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

func TestIdleAuditorNoticesAMissingStamp(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		a := sitetest.Must(x.Node(nil).NewAuditor(node.AuditorConfig{}))(t)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = a.Run(ctx) }) // it ends with ctx

		time.Sleep(10 * time.Second)
		if holds := a.Summary().Holds; len(holds) > 0 {
			t.Errorf("with the stamp, the holds are %v", holds)
		}
		sitetest.Must(x.Reads.Delete(ctx, []string{segment.StampKey()}))(t)
		time.Sleep(70 * time.Second) // it checks once a minute
		if holds := a.Summary().Holds; !slices.Equal(holds, []string{auditor.HoldNotOurs}) {
			t.Errorf("without the stamp, the holds are %v", holds)
		}
	})
}
