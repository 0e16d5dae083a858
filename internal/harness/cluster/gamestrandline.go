//go:build unix

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/segment"
)

// probeStreams starts the names of the streams that timeUntilWritable appends to.
const probeStreams = "probe"

// strandlinePlatform is three automatic writers in three zones, an auditor, PostgreSQL with a
// synchronous standby, and a bucket with S3's latency.
type strandlinePlatform struct {
	*gameDay
	auditor, extraWriter *host
	primaryLink          int             // the index of the primary in each host's catalog links
	schema               pgserver.Schema // always on the primary
	victims              int

	logRead       map[string]int64 // bytes, by file
	lastTerms     map[segment.Chain]catalog.TermRow
	knownProblems map[string]bool

	otherTopics map[string]int32 // the partitions of topics that the application does not use
}

func (g *gameDay) startStrandline() {
	s := &strandlinePlatform{gameDay: g, logRead: map[string]int64{}, lastTerms: map[segment.Chain]catalog.TermRow{}}
	s.schema = pgserver.Schema{DSN: g.site.directCatalog(), Name: "strandline"}
	g.platform, g.ours = s, s
	if g.soaking {
		_, err := s.operator(time.Minute, "grace", "--read-grace", soakReadGrace.String(), "--orphan-grace", soakOrphanGrace.String())
		g.must(err)
		// A probe's row would otherwise keep its ref and its pack for the rest of the run.
		_, err = s.operator(time.Minute, "retention", "set", probeStreams, "--age", gameRetention.String())
		g.must(err)
	}
	g.site.proxy.SetProfile(faultproxy.S3Profile())
	if g.setup == setupEntry {
		g.service = g.openEntryService()
	}
	g.brokers = []*host{s.newWriter(0), s.newWriter(1), s.newWriter(2)}
	s.auditor = s.newHost("auditor", "auditor")
	for _, h := range g.hosts {
		h.start()
	}
	s.extraWriter = s.newWriter(3)
	g.awaitBalance()
}

func (s *strandlinePlatform) newWriter(i int) *host {
	name, address := fmt.Sprint("writer-", i), s.reserveAddress()
	h := s.newHost(name, "writer", "--dir", name, "--zone", fmt.Sprint("zone-", i%3), "--kafka", address)
	h.kafkaAddress = address
	if s.setup.hasPeerLinks() {
		h.peers = s.openGate(strings.TrimPrefix(h.url, "http://"))
		h.args = append(h.args, "--advertise", h.advertised())
	}
	if s.service != nil {
		h.args = append(h.args, s.service.join(h)...)
	}
	h.wipe = func() error { return os.RemoveAll(s.site.Dir(name)) }
	return h
}

func (s *strandlinePlatform) newHost(name string, args ...string) *host {
	address := s.reserveAddress()
	h := &host{
		run: s.run, name: name, url: "http://" + address, bucket: s.openGate(s.site.proxy.Endpoint()),
		catalog: []*Gate{s.openGate(s.site.primary.Address()), s.openGate(s.site.standby.Address())},
	}
	h.args = append(args, "--http", address, "--pprof",
		"--store", fmt.Sprintf("standard=s3://%s/%s?region=us-east-1&path-style=true&endpoint=http://%s", BucketName, prefix, h.bucket.Address()),
		"--catalog", fmt.Sprintf("postgres://%s@%s,%s/%s?sslmode=disable", managedRole, h.catalog[0].Address(), h.catalog[1].Address(), database))
	h.command = func() *exec.Cmd {
		cmd := exec.Command(s.site.Binary, h.args...)
		cmd.Dir, cmd.Env = s.site.dir, append(slices.Clone(s.site.env), "PGAPPNAME=strandline-"+name)
		return cmd
	}
	s.hosts = append(s.hosts, h)
	return h
}

func shardsServed(h *host) int {
	body, _ := h.get("/v1/shards") // a writer that does not respond serves none
	return bytes.Count(body, []byte(`"serving"`))
}

func (s *strandlinePlatform) balanced() bool {
	total, fewest, most := 0, math.MaxInt, 0
	for _, h := range s.runningHosts() {
		if h != s.auditor {
			n := shardsServed(h)
			total, fewest, most = total+n, min(fewest, n), max(most, n)
		}
	}
	// A writer that was cut off lists its former shards for a while, which raises the total.
	eachServedOnce := total == gameShards || total == 2*gameShards
	return eachServedOnce && most-fewest <= 1
}

// victim takes the writers in turn, so that none looks like one that keeps failing.
func (s *strandlinePlatform) victim() (h *host) {
	s.until("a writer serves a shard", func() (bool, error) {
		s.victims++
		h = s.brokers[s.victims%len(s.brokers)]
		return shardsServed(h) > 0, nil
	})
	return h
}

// stop requires a clean exit, unless another event may keep the writer from handing its shards over.
func (s *strandlinePlatform) stop(h *host) {
	alone := len(s.round.plays) == 1
	if !alone {
		defer h.impaired.begin()()
	}
	p := h.stop()
	s.event("  %s exits with code %d", h.name, p.Code())
	if alone && p.Code() != exitOK {
		s.complain("unclean stop: %v", p.failure())
	}
}

// operator runs a command with a time limit, and returns its output.
func (s *strandlinePlatform) operator(limit time.Duration, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()
	p, err := s.site.Run(ctx, args...)
	if p == nil {
		return "", err
	}
	return p.out.String(), err
}

// setShards repeats the command if another event interrupts it.
func (s *strandlinePlatform) setShards(n int) {
	s.add(epochsAdded, 1)
	s.add(chainsAdded, n)
	var err error
	done := s.within(3*patience, 2*time.Second, func() bool {
		_, err = s.operator(2*patience, "topology", "set", "--shards", fmt.Sprint(n))
		s.event("  the reshard to %d returns (error: %.300v)", n, err)
		return err == nil
	})
	if !done {
		s.complain("resharding to %d: %v", n, err)
	}
}

// timeUntilWritable appends to every shard over HTTP, without a Kafka client's backoff and metadata cache.
func (s *strandlinePlatform) timeUntilWritable(dead *host) time.Duration {
	survivor := s.brokers[(slices.Index(s.brokers, dead)+1)%len(s.brokers)]
	began := time.Now()
	var probes sync.WaitGroup
	for shard := range segment.Shard(gameShards) {
		probes.Go(func() {
			client := &http.Client{Transport: s.http.Transport, Timeout: callTimeout}
			url := survivor.url + streamPath(s.nameOn(shard, probeStreams))
			s.within(time.Minute, 100*time.Millisecond, func() bool { return postRow(client, url) == nil })
		})
	}
	probes.Wait()
	return time.Since(began)
}

func postRow(c *http.Client, url string) error {
	resp, err := c.Post(url, "text/plain", strings.NewReader("row\n"))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}
