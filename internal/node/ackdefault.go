package node

import (
	"context"
	"net/url"
	"path/filepath"

	"github.com/strandline/strandline/internal/mirror/acklevel"
)

// MirrorRate is the default of servers and the embedded library. It is a ceiling that takes about half
// of one of the database's cores. Below it, a writer keeps to what it measures that the database sustains.
const MirrorRate = 128 << 20

// AckDefault returns the deployment for package acklevel.
func (n *Node) AckDefault() acklevel.Deployment {
	return acklevel.Deployment{Catalog: n.Catalog, Classes: n.Classes, Layout: n.Layout}
}

// startAckDefault lets a writer start even if it cannot enable mirroring, as during a bucket outage.
// Its appends then wait for the bucket, which is as safe.
func (n *Node) startAckDefault(ctx context.Context, writer acklevel.Writer) {
	var err error
	if n.unmirroredAck, err = n.AckDefault().StartWriter(ctx, writer); err != nil {
		n.log().Warn("could not enable mirroring or record the choice against it, so appends without a level wait for the bucket; fix the cause, then restart the writer", "error", err)
	}
}

// layoutOf requires a completed Config.
func (c *Config) layoutOf(stores []ClassSpec) acklevel.Layout {
	if IsPostgres(c.Catalog) {
		return acklevel.Database
	}
	for _, class := range stores {
		for _, bucket := range class.URLs {
			if !isInside(c.Dir, bucket) {
				return acklevel.SeparateBucket
			}
		}
	}
	return acklevel.OneDirectory
}

// isInside reports whether a bucket is a directory below dir, and not a link to another place.
func isInside(dir, bucket string) bool {
	u, err := url.Parse(bucket)
	if err != nil || u.Scheme != "file" || dir == "" {
		return false
	}
	below, err := filepath.Rel(resolved(dir), resolved(u.Path))
	return err == nil && filepath.IsLocal(below)
}

// resolved follows the symbolic links in as much of a path as exists.
func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(resolved(parent), filepath.Base(path))
}
