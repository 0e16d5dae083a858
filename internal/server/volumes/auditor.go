package volumes

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/node"
)

// These bound what releasing leases adds to a start and to a shutdown.
const auditorStartTime, auditorStopTime = 5 * time.Second, time.Second

// BeginAuditor releases the leases of auditors that were killed here, so that a restarted process
// is counted once. Call end when the auditor has stopped, to release its own.
//
// Each auditor locks an empty directory with its ID, in the data directory or else the temporary
// one. Errors are ignored: these leases only divide budgets, and expire by themselves.
func BeginAuditor(ctx context.Context, n *node.Node, id string) (end func(context.Context)) {
	dir, prefix := cmp.Or(n.Dir, os.TempDir()), node.AuditorDirPrefix+n.Deployment.String()+"-"
	release := func(ctx context.Context, id string) {
		if _, err := n.Catalog.RegisterAuditor(ctx, id, time.Nanosecond); err == nil {
			_ = os.Remove(filepath.Join(dir, prefix+id))
		}
	}
	starting, cancel := context.WithTimeout(ctx, auditorStartTime)
	defer cancel()
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if other, ok := strings.CutPrefix(e.Name(), prefix); ok && e.IsDir() && unused(starting, filepath.Join(dir, e.Name())) {
			release(starting, other)
		}
	}
	own, err := lockDir(starting, filepath.Join(dir, prefix+id))
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, auditorStopTime)
		defer cancel()
		if release(ctx, id); err == nil {
			own.release()
		}
	}
}

// unused reports whether no process has locked a directory.
func unused(ctx context.Context, path string) bool {
	lock, err := lockDir(ctx, path)
	if err != nil {
		return false
	}
	defer lock.release()
	return lock.last()
}
