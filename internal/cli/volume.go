package cli

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/volumes"
)

// volumeCheckTime bounds what the check of a volume adds to a shutdown.
const volumeCheckTime = 10 * time.Second

// useVolume records that the data directory is in use. Call end once the writer is closed.
func (s *service) useVolume(ctx context.Context, address string) (end func(), _ error) {
	if s.audited != nil || s.tier.Dir == "" {
		return func() {}, volumes.Withdraw(ctx, s.tier.Node)
	}
	use, err := volumes.Begin(ctx, s.tier.Node, volumes.Writer{
		Address: s.advertised(address), Run: s.runID, HoldsDeployment: s.flags.backend.storedIn(s.tier.Dir), Logger: s.log,
	})
	return func() {
		limit := volumeCheckTime
		if out := s.flags.listen.out; out != nil {
			out.Step("checking the volume")
			limit = min(limit, time.Until(out.Begin())/2)
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		defer cancel()
		use.End(ctx)
	}, err
}

// beginAuditor is volumes.BeginAuditor with an end that keeps to --shutdown-timeout.
func (l *listenFlags) beginAuditor(ctx context.Context, t *tier, id string) (end func()) {
	release := volumes.BeginAuditor(ctx, t.Node, id)
	return func() {
		l.out.Step("releasing the auditor's lease")
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), l.out.Begin())
		defer cancel()
		release(ctx)
	}
}

// storedIn reports whether the catalog or a bucket may be inside dir.
func (b *backendFlags) storedIn(dir string) bool {
	places := []string{b.catalog}
	for _, store := range b.stores {
		_, urls, _ := strings.Cut(store, "=")
		places = append(places, strings.Split(urls, ",")...)
	}
	for _, place := range places {
		if u, err := url.Parse(place); err == nil && (u.Scheme == "file" || u.Scheme == "sqlite") && inside(u.Opaque+u.Host+u.Path, dir) {
			return true
		}
	}
	return !b.cold()
}

// inside is also true if it cannot tell.
func inside(path, dir string) bool {
	resolve := func(p string) (string, error) {
		p, err := filepath.Abs(p)
		if err != nil {
			return "", err
		}
		return filepath.EvalSymlinks(p)
	}
	path, pathErr := resolve(path)
	dir, dirErr := resolve(dir)
	rel, err := filepath.Rel(dir, path)
	return pathErr != nil || dirErr != nil || err != nil || filepath.IsLocal(rel)
}

// printVolumes lists the volumes of departed writers.
func (a *diagnoseCommands) printVolumes(st *health.Status) error {
	lines := [][]string{{"DEPARTED WRITER", "STATE", "VOLUME", "SAFE TO DELETE", "WHY"}}
	for _, v := range st.Volumes {
		safe, why := "unknown", v.Reason
		switch v.Verdict {
		case volumes.InUse:
			continue
		case volumes.Safe:
			safe = "yes"
		case volumes.Keep:
			safe = "no"
		}
		if v.Replaced {
			why = "An earlier volume at this address. " + why
		}
		lines = append(lines, []string{printable.Text(v.Address), departureText(v), printable.Text(v.ID), safe, printable.Text(strings.ReplaceAll(why, "\n", "; "))})
	}
	if err := a.section(lines); err != nil {
		return err
	}
	if slices.ContainsFunc(st.Volumes, func(v health.Volume) bool { return v.WriterDead }) {
		fmt.Fprintln(a.out, "A dead writer is listed until it restarts, or until you run: strandline quarantine dismiss VOLUME")
	}
	if len(lines) > 1 || slices.ContainsFunc(st.Members, func(m health.Member) bool { return m.Volume != "" }) {
		fmt.Fprintln(a.out, "Nothing is known about volumes that are not listed; keep them.")
	}
	return nil
}

func departureText(v health.Volume) string {
	switch {
	case v.WriterDead:
		return "dead"
	case !v.Stopped.IsZero():
		return "stopped"
	case v.Replaced:
		return "replaced"
	}
	return "unknown"
}
