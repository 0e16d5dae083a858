package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/httpapi"
)

// verify compares every read path with the expected rows. The writer has an empty disk, so
// its consumers read from the bucket too.
func (l *lifeCycle) verify(stage string) {
	writer, reader := startWriter(l.t, l.tier, l.t.TempDir()), start(l.t, with([]string{"reader"}, l.tier...)...)
	defer writer.end(l.t)
	defer reader.end(l.t)
	l.eachStream(stage, func(name, want string) error {
		if r := cli(l.t, "", with([]string{"cat", name}, l.tier...)...); r.code != exitOK || r.out != want {
			return fmt.Errorf("cat %s: exit %d with %d bytes, want %d: %s", name, r.code, len(r.out), len(want), r.err)
		}
		return l.follow(reader.url, name, want)
	})
	scanned, pulled := rowsByStream{}, rowsByStream{}
	for n := range epochs(l.t, l.tier...)[0].Shards {
		shard := fmt.Sprint(n)
		for line := range strings.Lines(l.run("scan", shard)) {
			scanned.add(line)
		}
		l.consume(shard, pulled)
	}
	for path, got := range map[string]rowsByStream{"scan": scanned, "pull": pulled} {
		if len(got) != len(l.want) {
			l.t.Fatalf("%s: %s returned %d streams, want %d", stage, path, len(got), len(l.want))
		}
		for name, want := range l.want {
			if string(got[name]) != want {
				l.t.Fatalf("%s: %s of %s differs: %d bytes, want %d", stage, path, name, len(got[name]), len(want))
			}
		}
	}
	l.t.Logf("%s after %v: cat, follow, scan and pull of %d streams match", stage, time.Since(l.began).Round(time.Second), len(l.want))
}

func (l *lifeCycle) eachStream(stage string, do func(name, rows string) error) {
	var g errgroup.Group
	g.SetLimit(8)
	for name, rows := range l.want {
		g.Go(func() error { return do(name, rows) })
	}
	if err := g.Wait(); err != nil {
		l.t.Fatalf("%s: %v", stage, err)
	}
}

type rowsByStream map[string][]byte

func (r rowsByStream) add(line string) {
	name, row, _ := strings.Cut(line, "\t")
	r[name] = append(r[name], row...)
}

// consume pulls and acknowledges a whole shard with a new consumer.
func (l *lifeCycle) consume(shard string, into rowsByStream) {
	for {
		var token string
		for line := range strings.Lines(l.run("consumers", "pull", shard, "c", "--limit", fmt.Sprint(httpapi.MaxPull))) {
			token, line, _ = strings.Cut(line, "\t")
			into.add(line)
		}
		if token == "" {
			l.run("consumers", "rm", shard, "c")
			return
		}
		l.run("consumers", "ack", shard, "c", token)
	}
}

// follow reads a stream with --follow until the expected number of bytes has arrived.
func (l *lifeCycle) follow(server, name, want string) error {
	ctx, stop := context.WithTimeout(l.t.Context(), 5*time.Minute)
	defer stop()
	out := &stopAfter{sizeBytes: len(want), stop: stop}
	var errs bytes.Buffer
	run(ctx, []string{"cat", name, "--follow", "--server", server}, streams{in: io.MultiReader(), out: out, err: &errs})
	if string(out.got) != want {
		return fmt.Errorf("follow %s: %d bytes, want %d: %s", name, len(out.got), len(want), &errs)
	}
	return nil
}

type stopAfter struct {
	got       []byte
	sizeBytes int
	stop      func()
}

func (s *stopAfter) Write(p []byte) (int, error) {
	if s.got = append(s.got, p...); len(s.got) >= s.sizeBytes {
		s.stop()
	}
	return len(p), nil
}
