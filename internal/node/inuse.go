package node

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
)

// readyTimeout bounds the wait for a writer whose machine is gone.
const readyTimeout = 2 * time.Second

// LiveProbes returns the probes with which a rebuild finds idle processes.
func LiveProbes() *rebuild.Probes {
	return &rebuild.Probes{Ready: writerIsReady, InUse: func(store *objstore.Store) bool {
		path, isDirectory := strings.CutPrefix(store.Name(), "file://")
		return isDirectory && dirIsShared(path)
	}}
}

// RespondToRebuilds lets a rebuild on any machine find this process. It returns nil when ctx ends.
func (n *Node) RespondToRebuilds(ctx context.Context) error {
	rebuild.RespondToRollCalls(ctx, n.Classes, n.Witness.Check)
	return nil
}

// markBucketsInUse lets a rebuild on this machine find the process, whichever catalog it was given.
func (n *Node) markBucketsInUse() {
	for _, set := range n.Classes {
		for _, store := range set {
			if path, isDirectory := strings.CutPrefix(store.Name(), "file://"); isDirectory {
				n.OnClose(shareDir(path))
			}
		}
	}
}

func writerIsReady(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+"/readyz", nil)
	if err != nil {
		return false
	}
	transport := http.Transport{DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close() // only the status matters
	return response.StatusCode == http.StatusOK
}
