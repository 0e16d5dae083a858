//go:build unix

package cli

import (
	"context"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/segment"
)

// TestRollingUpgradeWithOutages stops PostgreSQL at each stage of an upgrade from 0.7.0. Readers of that release
// would omit rows that only the bucket has, so appends must wait until strandline upgrade has excluded them.
func TestRollingUpgradeWithOutages(t *testing.T) {
	effort.Upgrade(t)
	t.Parallel()
	current, released := buildBinary(t), releasedProgram(t, firstWithErasures)
	database := pgserver.Start(t, pgserver.Options{})
	u := startUpgrade(t, &dataSet{dir: t.TempDir(), engine: "postgres", catalog: database.NewDatabase(t)}, released)
	u.check("released-writers", current)
	for i, stage := range []string{"one-upgraded", "both-upgraded"} {
		u.replace(i, syscall.SIGTERM, current)
		u.check(stage, released)
		if n := u.appendsWithout(database); n > 0 {
			t.Errorf("%s: %d appends were acknowledged without the database", stage, n)
		}
		u.check(stage+"-after-outage", released)
	}
	cli(t, "", u.args("upgrade", "--yes")...).want(t, exitOK)
	// The writers learn the level from their next poll.
	eventually(t, "appends continue without the database", func() bool { return u.appendsWithout(database) == 2*len(u.writers) })
	u.check("level-raised", current)
	u.finish(current)
}

// appendsWithout stops the database, and counts the acknowledgements of one append to each shard through each writer.
func (u *upgrade) appendsWithout(database *pgserver.Server) (acknowledged int) {
	stopOnError(u.t, database.Stop())
	for _, w := range u.writers {
		for shard := range segment.Shard(2) {
			if u.acceptsSoon(w.url + "/v1/streams/" + outageStream(shard) + "/rows") {
				acknowledged++
			}
		}
	}
	stopOnError(u.t, database.Restart(u.t.Context()))
	resumed := u.acknowledged.Load() + 2
	eventually(u.t, "the producer continues", func() bool { return u.acknowledged.Load() >= resumed })
	for shard := range segment.Shard(2) {
		for _, w := range u.writers {
			read := recordedCall{Method: "GET", Path: "/v1/streams/" + streamOf(2, shard) + "/rows"}
			eventually(u.t, "reads resume", func() bool { return read.send(u.t, w.url).Status == http.StatusOK })
		}
	}
	return acknowledged
}

func outageStream(shard segment.Shard) string {
	name := "outage"
	for segment.ShardOf(name, 2) != shard {
		name += "-"
	}
	return name
}

func (u *upgrade) acceptsSoon(url string) bool {
	ctx, cancel := context.WithTimeout(u.t.Context(), 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("row"))
	stopOnError(u.t, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false // it is still waiting
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
