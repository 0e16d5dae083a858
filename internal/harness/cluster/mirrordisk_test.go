//go:build unix

package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/segment"
)

// mirrorSite is a deployment whose writers upload nothing by themselves.
type mirrorSite struct {
	*Site
	t     *testing.T
	acked []mirroredRow
}

type mirroredRow struct {
	stream  string
	payload []byte
	at      segment.Pos
}

func (m *mirrorSite) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mirrorSite) run(args ...string) string {
	m.t.Helper()
	p, err := m.Run(m.t.Context(), args...)
	m.must(err)
	return p.out.String()
}

func (m *mirrorSite) writer(disk string) (*Process, *client.Client) {
	m.t.Helper()
	p, err := m.Start(m.t.Context(), "writer", "writer", "--dir", disk, "--shards", "0-1", "--steal", "--http", "127.0.0.1:0", "--segment-age", "1h", "--min-free-disk", "0")
	m.must(err)
	m.t.Cleanup(func() { _ = p.Kill() }) // it may have been killed already
	c, err := client.New(client.Config{URL: p.URL()})
	m.must(err)
	return p, c
}

func (m *mirrorSite) send(c *client.Client, i int, row mirroredRow) segment.Pos {
	m.t.Helper()
	got, err := c.Append(m.t.Context(), row.stream, []segment.Row{{Payload: row.payload}}, client.AppendOptions{Key: fmt.Sprint(i)})
	m.must(err)
	return segment.Pos{Epoch: got.Epoch, Seq: got.First}
}

// appendUntilMirrored uses the writer's default level. A slow machine makes some appends fall back.
func (m *mirrorSite) appendUntilMirrored(c *client.Client) {
	m.t.Helper()
	var status struct{ Shards []struct{ Rows int } }
	for rounds := 0; len(status.Shards) < 2; rounds++ {
		if rounds == 20 {
			m.t.Fatal("the shards do not mirror their rows")
		}
		for range 24 {
			i := len(m.acked)
			row := mirroredRow{stream: fmt.Sprint("private-", i%8), payload: fmt.Append(nil, "confidential row ", i)}
			row.at = m.send(c, i, row)
			m.acked = append(m.acked, row)
		}
		m.must(json.Unmarshal([]byte(m.run("mirror", "status", "--json")), &status))
	}
}

func (m *mirrorSite) wantAllRows(c *client.Client) {
	m.t.Helper()
	for first := range 8 {
		i := first
		for row, err := range c.Rows(m.t.Context(), m.acked[first].stream, client.ReadOptions{}) {
			m.must(err)
			if i >= len(m.acked) || row.Pos() != m.acked[i].at || !bytes.Equal(row.Payload, m.acked[i].payload) {
				m.t.Fatalf("row %d is %q at %s", i, row.Payload, row.Pos())
			}
			i += 8
		}
		if i < len(m.acked) {
			m.t.Fatalf("row %d is missing", i)
		}
	}
}

func TestMirroredRowsSurviveTheirDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a whole deployment on real servers")
	}
	t.Parallel()
	pgserver.Require(t)
	deployments <- struct{}{}
	defer func() { <-deployments }()
	ctx, m := t.Context(), &mirrorSite{t: t}
	m.must(buildOnce())
	site, err := Open(ctx, t.TempDir(), Servers{Postgres: true, FileBucket: true, Direct: true, Binary: *binary})
	m.must(err)
	m.Site = site
	t.Cleanup(func() { m.must(site.Close()) })
	db, err := pgx.Connect(ctx, site.directCatalog())
	m.must(err)
	defer func() { m.must(db.Close(ctx)) }()

	m.run("topology", "set", "--shards", "2")
	first, c := m.writer("lost")
	m.appendUntilMirrored(c)
	m.must(first.Kill())
	m.must(os.RemoveAll(site.Dir("lost")))

	var pieces, readable int
	const count = "SELECT count(*), count(*) FILTER (WHERE position('confidential' IN data) > 0 OR position('private-' IN data) > 0) FROM strandline.mirror"
	if m.must(db.QueryRow(ctx, count).Scan(&pieces, &readable)); pieces == 0 || readable > 0 {
		t.Errorf("%d of %d pieces are readable", readable, pieces)
	}

	second, c := m.writer("new")
	last := len(m.acked) - 1
	if at := m.send(c, last, m.acked[last]); at != m.acked[last].at {
		t.Errorf("a retry was stored at %s, and the original at %s", at, m.acked[last].at)
	}
	m.wantAllRows(c)

	m.appendUntilMirrored(c)
	m.run("mirror", "disable", "--yes")
	m.must(second.Kill())
	keys, err := filepath.Glob(site.Dir("bucket/" + mirror.KeyPrefix + "*"))
	m.must(err)
	var version int
	// Versions from 1000 on are format levels.
	if m.must(db.QueryRow(ctx, "SELECT max(version_id) FROM strandline.goose_db_version WHERE version_id < 1000").Scan(&version)); version != 1 || len(keys) > 0 {
		t.Errorf("after disable: schema version %d, keys %v", version, keys)
	}
	_, c = m.writer("third")
	m.wantAllRows(c)
	m.run("fsck")
}
