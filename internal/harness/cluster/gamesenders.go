//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

const (
	// senderPrefix starts the names of the senders' streams.
	senderPrefix = "sent/"
	// senderPace is a sender's longest pause between two appends.
	senderPace = 400 * time.Millisecond
	// notablePause is the shortest one that the log of events shows.
	notablePause = 2 * time.Second
	// exportTimeout is the default of OpenTelemetry's SDKs.
	exportTimeout = 10 * time.Second

	markedRowsRead = "marked rows read"
	otlpSender     = "OTLP"
)

// rowMark matches what identifies a sender's row, in any encoding of its payload.
var rowMark = regexp.MustCompile(`#[^#\s]+-[0-9]+#`)

// senders append to every shard through every writer, in each way other than Kafka's protocol.
type senders struct {
	*gameDay
	all []*sender

	mu     sync.Mutex // all below, and the progress of each sender
	copies map[string]int
	// resent has the rows of OTLP requests that had to be retried. OTLP has no key, so they may be stored twice.
	resent map[string]bool
}

// sender has one append in flight, and retries it through the next writer until it is acknowledged.
type sender struct {
	kind string
	// attempt returns the marks of the rows in the nth append.
	attempt func(writer *host, n int) ([]string, error)

	acks, failures int
	lastAck        time.Time
	longestPause   time.Duration
}

func senderKinds() []string { return []string{"HTTP", "Many streams", otlpSender, "Go client"} }

func (g *gameDay) startSenders() *senders {
	s := &senders{gameDay: g, copies: map[string]int{}, resent: map[string]bool{}}
	for i, attempt := range []func(*host, int) ([]string, error){s.postRows, s.postToNewStreams, s.postLogs, s.appendWithNewClient} {
		x := &sender{kind: senderKinds()[i], attempt: attempt, lastAck: time.Now()}
		s.all = append(s.all, x)
		g.every(senderPace, func(*rand.Rand) { s.send(x) })
	}
	s.awaitAcks(1)
	return s
}

func (s *senders) send(x *sender) {
	for turn := x.acks; s.ctx.Err() == nil; turn++ {
		marks, err := x.attempt(s.brokers[turn%len(s.brokers)], x.acks)
		s.note(x, marks, err)
		if err == nil {
			return
		}
		child.Pause(s.ctx, 100*time.Millisecond)
	}
}

func (s *senders) note(x *sender, marks []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		x.failures++
		for _, mark := range marks {
			s.resent[mark] = x.kind == otlpSender
		}
		s.event("  an attempt of the sender %s fails: %.300v", x.kind, err)
		return
	}
	x.acks++
	if pause := time.Since(x.lastAck); pause > notablePause {
		s.event("  the sender %s resumes after %.1f s", x.kind, pause.Seconds())
	}
	x.longestPause, x.lastAck = max(x.longestPause, time.Since(x.lastAck)), time.Now()
	for _, mark := range marks {
		s.copies[mark] = 0
	}
}

func markOf(stream string, n int) string { return fmt.Sprintf("#%s-%d#", stream, n) }

// onEveryShard calls send concurrently with a stream of each shard.
func (s *senders) onEveryShard(stem string, n int, send func(stream, mark string) error) ([]string, error) {
	marks, errs := make([]string, gameShards), make([]error, gameShards)
	var sending sync.WaitGroup
	for shard := range segment.Shard(gameShards) {
		stream := s.nameOn(shard, senderPrefix+stem)
		marks[shard] = markOf(stream, n)
		sending.Go(func() { errs[shard] = send(stream, marks[shard]) })
	}
	sending.Wait()
	return marks, errors.Join(errs...)
}

// post sends a key unless it is empty.
func (s *senders) post(url, contentType, key, body string) error {
	ctx, cancel := context.WithTimeout(s.ctx, exportTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", contentType)
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	resp, err := s.http.Do(req)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, text)
	}
	return errors.Join(err, resp.Body.Close())
}

func (s *senders) postRows(writer *host, n int) ([]string, error) {
	return s.onEveryShard("http", n, func(stream, mark string) error {
		return s.post(fmt.Sprintf("%s%s?producer=http&sequence=%d", writer.url, streamPath(stream), n+1), "text/plain", "", mark)
	})
}

// postToNewStreams sends each request twice, so that the owners must also recognise a retry.
func (s *senders) postToNewStreams(writer *host, n int) (marks []string, _ error) {
	var body strings.Builder
	for shard := range segment.Shard(gameShards) {
		stream := s.nameOn(shard, fmt.Sprint(senderPrefix, "new", n))
		marks = append(marks, markOf(stream, n))
		fmt.Fprintf(&body, "{\"to\":%q,\"text\":%q}\n", stream, marks[shard])
	}
	for range 2 {
		if err := s.post(writer.url+"/v1/rows?key_field=to", "application/x-ndjson", fmt.Sprint("new", n), body.String()); err != nil {
			return nil, err
		}
	}
	return marks, nil
}

func (s *senders) postLogs(writer *host, n int) (marks []string, _ error) {
	const resource = `{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}}]},` +
		`"scopeLogs":[{"logRecords":[{"timeUnixNano":"%d","body":{"stringValue":%q}}]}]}`
	var resources []string
	for shard := range segment.Shard(gameShards) {
		stream := s.nameOn(shard, senderPrefix+"otlp")
		marks = append(marks, markOf(stream, n))
		resources = append(resources, fmt.Sprintf(resource, stream, time.Now().Truncate(24*time.Hour).UnixNano(), marks[shard]))
	}
	return marks, s.post(writer.url+"/v1/logs", "application/json", "", `{"resourceLogs":[`+strings.Join(resources, ",")+`]}`)
}

// appendWithNewClient makes the client find every owner again.
func (s *senders) appendWithNewClient(writer *host, n int) ([]string, error) {
	c, err := client.New(client.Config{URL: writer.url, HTTP: s.http})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, exportTimeout)
	defer cancel()
	return s.onEveryShard("client", n, func(stream, mark string) error {
		_, err := c.Append(ctx, stream, []segment.Row{{Payload: []byte(mark)}}, client.AppendOptions{Producer: "client", Sequence: uint64(n + 1)})
		return err
	})
}

// load runs the append command on an input that is large enough to be confirmed in bulk.
func (s *senders) load(stem string) {
	var input strings.Builder
	var marks []string
	for n := range 3000 {
		marks = append(marks, markOf(stem, n))
		fmt.Fprintf(&input, "{\"to\":\"%s%s%d\",\"text\":\"%s%1000s\"}\n", senderPrefix, stem, n%100, marks[n], "")
	}
	path := s.site.Dir(stem + ".ndjson")
	s.must(os.WriteFile(path, []byte(input.String()), 0o644))
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.site.Binary, "append", "--key-field", "to", "--file", path, "--server", s.brokers[0].url)
	cmd.Dir = s.site.dir
	p, err := launch("append", s.site.newLog("append"), cmd)
	s.must(err)
	<-p.Gone
	s.ok(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, mark := range marks {
		s.copies[mark] = 0
	}
}

// awaitAcks returns once each sender has begun and finished n more appends.
func (s *senders) awaitAcks(n int) {
	acks := func(x *sender) int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return x.acks
	}
	before := map[*sender]int{}
	for _, x := range s.all {
		before[x] = acks(x)
	}
	for _, x := range s.all {
		s.until("the sender "+x.kind+" gets acknowledgements", func() (bool, error) { return acks(x) > before[x]+n, nil })
	}
}

// endRound returns each sender's longest pause and the failed attempts since the last call.
func (s *senders) endRound() (pauses []time.Duration, failures int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.all {
		pauses, failures = append(pauses, max(x.longestPause, time.Since(x.lastAck))), failures+x.failures
		x.longestPause, x.failures = 0, 0
	}
	return pauses, failures
}

// judge stops the senders, and requires each acknowledged row exactly once, apart from those in resent.
func (s *senders) judge() {
	s.stopLoad()
	s.clients.Wait()
	for _, x := range s.readAll("cat --prefix " + senderPrefix) {
		s.copies[rowMark.FindString(x.payload)]++
		s.add(markedRowsRead, 1)
	}
	for mark, n := range s.copies {
		if storedAgain := n == 2 && s.resent[mark]; n != 1 && !storedAgain {
			s.complain("the acknowledged row %q is stored %d times", mark, n)
		}
	}
}
