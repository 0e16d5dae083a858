//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/bare"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/miniostore"
	"github.com/strandline/strandline/segment"
)

const (
	// churnLive streams are created, and as many are removed, in each round.
	churnLive = 1000
	// churnPeriod rounds stand for one --gc-max-age. The load then waits until their streams are
	// forgotten, so the backlog is the same for both sizes and on every machine. It is even.
	churnPeriod = 30
	// churnPatience is how long the auditors get for that.
	churnPatience = 5 * time.Minute
	expiredPrefix = "expired/"
)

// fastAuditor is an auditor command whose delays are seconds instead of minutes and days.
func fastAuditor(more ...string) []string {
	return append([]string{
		"auditor", "--auditor-read-grace", "1s", "--auditor-orphan-grace", "5s", "--gc-max-age", "2s", "--settle-age", "1s", "--retention-every", "1s",
	}, more...)
}

// churnFigure is one cost after a number of streams have come and gone.
type churnFigure struct {
	name  string
	value float64
}

// streamChurn compares the costs after 100,000 and 1,000,000 streams, on PostgreSQL.
func streamChurn(ctx context.Context, d *deployment) error {
	d.check("teardown", d.onPostgres(ctx, teardownRate))
	var sizes [2][]churnFigure
	for i, streams := range []int{100_000, 1_000_000} {
		err := d.onPostgres(ctx, func(ctx context.Context, d *deployment) (err error) {
			sizes[i], err = d.churnCosts(ctx, 2*max(1, d.scaled(streams)/churnLive/2))
			return err
		})
		if err != nil {
			return err
		}
	}
	for i, f := range sizes[1] {
		d.row(f.name+", ten times the history", f.value/sizes[0][i].value, "x", atMost(1.5), nil)
	}
	return nil
}

// onPostgres runs work on a new deployment with its own PostgreSQL server.
func (b *s3Bench) onPostgres(ctx context.Context, work func(context.Context, *deployment) error) (err error) {
	pg, err := pgserver.Open(ctx, pgserver.Options{Settings: map[string]string{"autovacuum": "on", "autovacuum_naptime": "3s"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pg.Close()) }()
	return b.deploy(ctx, 4, func(ctx context.Context, d *deployment) error {
		d.catalog = pg.DSN()
		return work(ctx, d)
	})
}

// teardownRate measures an auditor that finds many deleted streams.
func teardownRate(ctx context.Context, d *deployment) (err error) {
	n := d.scaled(50_000)
	if _, err := d.createStreams(ctx, n); err != nil {
		return err
	}
	if err := errors.Join(d.prepare(ctx, "auditor", "--once", "--settle-age", "0s"), d.prepare(ctx, "rm", "--prefix", "s", "--yes")); err != nil {
		return err
	}
	cat, err := postgres.Open(ctx, postgres.Options{DSN: d.catalog})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cat.Close()) }()
	c, err := d.run(d.command(ctx, "auditor", "--once", "--linger", "1ms", "--duty", "teardown"))
	if err != nil {
		return err
	}
	if left, err := cat.MarkersOf(ctx, catalog.DutyTeardown, "", 1); err != nil || len(left) > 0 {
		return errors.Join(err, errors.New("the auditor did not finish every teardown"))
	}
	d.row(fmt.Sprintf("teardown of %d streams, PostgreSQL", n), float64(n)/c.wall, "streams/s", atLeast(2000), c)
	d.row("  auditor CPU", c.cpu, "CPU s", target{}, nil)
	return nil
}

// churnCosts prints and returns the costs after some rounds.
func (d *deployment) churnCosts(ctx context.Context, rounds int) (figures []churnFigure, _ error) {
	start := time.Now()
	peak, err := d.churn(ctx, rounds)
	if err != nil {
		return nil, err
	}
	d.row(fmt.Sprintf("%d streams come and go", rounds*churnLive), time.Since(start).Seconds(), "s", target{}, nil)
	add := func(name string, value float64, unit string, t target, c *cost) {
		figures = append(figures, churnFigure{name, value})
		d.row("  "+name, value, unit, t, c)
	}
	add("auditor memory", float64(peak)/(1<<20), "MiB", below(256), nil)
	catalogBytes, catalogErr := d.catalogBytes(ctx)
	metadataBytes, err := d.metadataBytes(ctx)
	if err = errors.Join(catalogErr, err); err != nil {
		return nil, err
	}
	add("catalog size", float64(catalogBytes)/1e6, "MB", target{}, nil)
	add("metadata in the bucket", float64(metadataBytes)/1e6, "MB", target{}, nil)
	c, err := fastestOfThree(func() (*cost, error) { return d.read(ctx, 1+churnLive, "streams") })
	if err != nil {
		return nil, err
	}
	add("streams", c.wall, "s", target{}, c)
	if c, err = fastestOfThree(func() (*cost, error) { return d.run(d.command(ctx, "fsck")) }); err != nil {
		return nil, err
	}
	add("fsck", c.wall, "s", target{}, c)
	d.catalog = "sqlite://" + filepath.Join(d.dir, "rebuilt.db")
	if c, err = d.run(d.command(ctx, "rebuild", "--yes", "--assume-stopped")); err != nil {
		return nil, err
	}
	add("rebuild", c.wall, "s", target{}, c)
	_, err = d.read(ctx, 1+churnLive, "streams") // the rebuild revived none
	return figures, err
}

// fastestOfThree steadies a time that is a fraction of a second.
func fastestOfThree(measure func() (*cost, error)) (best *cost, _ error) {
	for range 3 {
		c, err := measure()
		if err != nil {
			return nil, err
		}
		if best == nil || c.wall < best.wall {
			best = c
		}
	}
	return best, nil
}

// churn lets rounds of streams come and go, and returns the peak memory of the auditors.
func (d *deployment) churn(ctx context.Context, rounds int) (peak int64, _ error) {
	w, err := d.writer(ctx)
	if err != nil {
		return 0, err
	}
	if err := w.client.SetRetention(ctx, client.RetentionRule{Prefix: expiredPrefix, Age: "1ms"}); err != nil {
		return 0, err
	}
	auditor, err := d.serve(ctx, fastAuditor()...)
	if err != nil {
		return 0, err
	}
	cat, err := postgres.Open(ctx, postgres.Options{DSN: d.catalog})
	if err != nil {
		return 0, err
	}
	for round := 0; round <= rounds && err == nil; round++ { // the last round stays live
		if err = d.createRound(ctx, w, roundPrefix(round)); err != nil || round == 0 || round%2 == 1 {
			continue
		}
		_, err = w.client.DeletePrefix(ctx, roundPrefix(round-2), client.DeleteOptions{})
		if err == nil && (round%churnPeriod == 0 || round == rounds) {
			err = d.endPeriod(ctx, cat, &peak)
		}
	}
	peak = max(peak, highWater(auditor.PID()))
	return peak, errors.Join(err, cat.Close(), w.shutdown(), auditor.shutdown())
}

// endPeriod waits until only the live streams are left in the catalog and the bucket's records. A
// running auditor forgets streams at most once per minute, so this starts others, and raises peak.
func (d *deployment) endPeriod(ctx context.Context, cat *postgres.DB, peak *int64) error {
	return child.Poll(ctx, churnPatience, "the finished streams are forgotten", func() (bool, error) {
		child.Pause(ctx, time.Second)
		for _, duty := range []catalog.Duty{catalog.DutyTeardown, catalog.DutySettle, catalog.DutyDeadBytes} {
			if left, err := cat.MarkersOf(ctx, duty, "", 1); err != nil || len(left) > 0 {
				return false, errors.Join(err, fmt.Errorf("%s tasks remain", duty))
			}
		}
		u, err := runWatched(d.command(ctx, fastAuditor("--once", "--linger", "1ms", "--duty", "gc")...))
		if *peak = max(*peak, u.peak); err != nil {
			return false, err
		}
		if left, err := cat.Streams(ctx, "", churnLive+1); err != nil || len(left) != churnLive {
			return false, errors.Join(err, fmt.Errorf("the catalog does not have %d streams", churnLive))
		}
		_, err = cat.GetState(ctx, forgotten.UnerasedKey)
		return errors.Is(err, catalog.ErrNotFound), err
	})
}

// roundPrefix starts the names of a round's streams. Those of odd rounds expire at once.
func roundPrefix(round int) string {
	if round%2 == 1 {
		return fmt.Sprintf("%s%06d/", expiredPrefix, round)
	}
	return fmt.Sprintf("deleted/%06d/", round)
}

// createRound appends a row to each of churnLive new streams, and publishes them.
func (d *deployment) createRound(ctx context.Context, w *server, prefix string) error {
	var body []byte
	for i := range churnLive {
		body = fmt.Appendf(body, "{\"stream\":%q,\"rows\":1}\nrow\n", prefix+streamName(i))
	}
	if _, err := d.request(ctx, http.MethodPost, w.url+"/v1/rows", body); err != nil {
		return err
	}
	return w.client.Flush(ctx)
}

func (d *deployment) catalogBytes(ctx context.Context) (int64, error) {
	pg, err := bare.OpenPostgres(ctx, d.catalog, postgres.DefaultSchema)
	if err != nil {
		return 0, err
	}
	size, err := pg.Size(ctx)
	return size.TotalBytes, errors.Join(err, pg.Close())
}

// metadataBytes is the size of all objects that hold no rows.
func (d *deployment) metadataBytes(ctx context.Context) (int64, error) {
	return d.bucketBytes(ctx, func(family string) bool {
		return family != segment.SegPrefix && family != segment.RWPrefix && family != segment.ObjPrefix && family != segment.PackPrefix
	})
}

// bucketBytes is the size of the objects under some top-level prefixes.
func (d *deployment) bucketBytes(ctx context.Context, counts func(family string) bool) (total int64, err error) {
	driver, err := miniostore.Open(ctx, miniostore.Config{
		Endpoint: d.proxy.Endpoint(), Bucket: d.bucket, PathStyle: true, AccessKey: d.minio.AccessKey, SecretKey: d.minio.SecretKey,
	})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, driver.Close()) }()
	store, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return 0, err
	}
	for info, err := range store.List(ctx, "", "") {
		if err != nil {
			return 0, err
		}
		if family, _, _ := strings.Cut(info.Key, "/"); counts(family + "/") {
			total += info.Size
		}
	}
	return total, nil
}
