package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
)

// wantOut checks that a command succeeded and printed exactly these words.
func (r result) wantOut(t *testing.T, words string) {
	t.Helper()
	r.want(t, exitOK)
	if got := strings.Join(strings.Fields(r.out), " "); got != words {
		t.Fatalf("printed %q, want %q", got, words)
	}
}

func TestRetentionRuleOvertakesACursor(t *testing.T) {
	t.Parallel()
	d := newDataSet(t, "sqlite")
	direct := func(args ...string) result { return cli(t, "", d.args(args...)...) }
	direct("topology", "set", "--shards", "1").want(t, exitOK)
	direct("retention", "set", "s", "--age", "168h").want(t, exitOK, "7d")
	direct("retention", "set", "s*", "--age", "1d", "--dry-run").want(t, exitOK, "wildcard")
	w := start(t, d.writerArgs(t.TempDir())...)
	cli(t, "0\n1\n", "append", "s", "--server", w.url).want(t, exitOK)
	cli(t, "", "consume", "s", "--name", "fast", "--server", w.url).wantOut(t, "0 1")
	cli(t, "", "consume", "s", "--name", "slow", "--limit", "1", "--server", w.url).wantOut(t, "0")
	w.end(t)
	direct("cursors", "ls", "--json").want(t, exitOK, `"lag": 0`, `"lag": 1`)
	direct("retention", "ls").wantOut(t, "PREFIX AGE s 7d")

	direct("retention", "set", "s", "--age", "1ns").want(t, exitOK)
	eventually(t, "all rows expire", func() bool {
		direct("auditor", "--once", "--linger", "0s").want(t, exitOK)
		return direct("cat", "s").out == ""
	})
	direct("consume", "s", "--name", "fast").wantOut(t, "")
	direct("consume", "s", "--name", "slow").want(t, exitFailed, "trimmed", "cursors reset")
	direct("cursors", "reset", "s", "slwo").want(t, exitOK, "Created")
	direct("cursors", "rm", "s", "slwo").want(t, exitOK)
	direct("cursors", "reset", "s", "slow").want(t, exitOK, "Reset cursor")
	direct("consume", "s", "--name", "slow").wantOut(t, "")
}

func TestRetentionRulesOnReleasedData(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"sqlite", "postgres"} {
		d := openDataSet(t, engine)
		direct := func(args ...string) string {
			t.Helper()
			r := cli(t, "", d.args(args...)...)
			r.want(t, exitOK)
			return r.out
		}
		expireAt := func(age string) {
			direct("retention", "set", "large", "--age", age)
			direct("auditor", "--once", "--linger", "0s", "--duty", "reclaim")
		}
		rows := direct("cat", "large")
		direct("streams", "--long")
		if expireAt("100y"); rows == "" || direct("consume", "large", "--name", "c") != rows {
			t.Errorf("%s: consume differs from cat", engine)
		}
		eventually(t, "the rows expire", func() bool { expireAt("1ns"); return direct("cat", "large") == "" })
	}
}

func TestStreamJobsThroughAnyWriter(t *testing.T) {
	t.Parallel()
	d := newDataSet(t, "sqlite")
	cli(t, "", d.args("topology", "set", "--shards", "2")...).want(t, exitOK)
	start(t, with(d.writerArgs(t.TempDir()), "--shards", "0", "--segment-age", "1h")...)
	other := start(t, with(d.writerArgs(t.TempDir()), "--shards", "1")...).url
	name := streamOf(2, 0)
	stream := other + "/v1/streams/" + name
	via := func(stdin string, args ...string) result { return cli(t, stdin, with(args, "--server", other)...) }
	add := func(year int) {
		via(fmt.Sprintf(`{"payload":"%d","ts":"%[1]d-01-01T00:00:00Z"}`, year), "append", name, "--format", "envelope").want(t, exitOK)
	}
	for _, year := range []int{2001, 2100, 2002} {
		add(year)
	}
	var row httpapi.Line
	for range 2 {
		stopOnError(t, json.Unmarshal(fetchOK(t, http.MethodPost, stream+"/cursors/c/pull?limit=1", "", ""), &row))
	}
	fetchOK(t, http.MethodPost, stream+"/cursors/c/ack", "", fmt.Sprintf(`{"token":%q}`, row.Token))
	fetchOK(t, http.MethodPost, stream+"/trim", "", `{"before":"2010-01-01"}`)
	via("", "cat", name).wantOut(t, "2100 2002")
	via("", "consume", name, "--name", "c").wantOut(t, "2100 2002")
	via("", "retention", "set", "", "--age", "1d", "--dry-run", "--json").want(t, exitOK, `"rows": 0`)
	eventually(t, "a future timestamp does not pin its row", func() bool {
		return strings.Contains(via("", "retention", "set", "", "--age", "1ns", "--dry-run", "--json").out, `"rows": 2`)
	})
	via("", "retention", "ls", "--json").wantOut(t, "[]")

	add(2003)
	fetchOK(t, http.MethodPut, stream+"/cursors/c?to=end", "", "")
	via("", "consume", name, "--name", "c").wantOut(t, "")
	via("", "rm", "--prefix", name).want(t, exitUsage, "--yes", name)
	via("n\n", "rm", "--prefix", name).want(t, exitUsage)
	via("", "rm", "--prefix", name, "--dry-run", "--yes").want(t, exitOK, "1 stream")
	via("", "streams", "--long", "--json").want(t, exitOK, `"rows": 3`, `"shard": 0`, "last_write")
	for _, args := range [][]string{{"rm", "--prefix", name, "--server", other}, d.args("rm", "--prefix", name, "--purge")} {
		add(2004) // not uploaded
		cli(t, "y\n", args...).want(t, exitOK, "Deleted 1 stream")
		fetchOK(t, http.MethodPost, other+"/v1/flush", "", "")
		via("", "cat", name).want(t, exitFailed, "deleted")
	}
}

func TestConsumeFollow(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	args := []string{"consume", "s", "--name", "c", "--server", up.url}
	cli(t, "", args...).want(t, exitFailed, "no such stream")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out, done := &lockedBuffer{}, make(chan int, 1)
	go func() { done <- run(ctx, with(args, "--follow"), streams{out: out, err: io.Discard}) }()
	for n := 1; n <= 2; n++ {
		cli(t, "row\n", "append", "s", "--server", up.url).want(t, exitOK)
		eventually(t, "the row is printed", func() bool { return out.String() == strings.Repeat("row\n", n) })
	}
	stop()
	if code := <-done; code != exitOK {
		t.Errorf("exit %d", code)
	}

	// Rows that could not be written are not acknowledged.
	cli(t, "last\n", "append", "s", "--server", up.url).want(t, exitOK)
	closed, pipe := io.Pipe()
	stopOnError(t, closed.Close())
	if code := run(t.Context(), args, streams{out: pipe, err: io.Discard}); code != exitFailed {
		t.Errorf("exit %d with a closed output", code)
	}
	cli(t, "", args...).wantOut(t, "last")
}

func TestStreamJobsRejectBadInput(t *testing.T) {
	t.Setenv("STRANDLINE_PREFIX", "a")
	for line, names := range map[string]string{
		"rm --yes": "--prefix", "rm a --prefix a": "--prefix", "rm --prefix= --yes": "--prefix", "rm a --dry-run": "--dry-run",
		"trim a": "--before", "trim a 1 --before 1d": "--before", "trim a --before soon": "--before",
		"retention set a": "--age", "retention set a --age 0s": "--age", "retention set a --age 7": "--age",
		"trim a --before 0": "--before", "tail a -n +2": "--from",
		"consume a": "--name", "consume a --name c --limit 0": "--limit",
	} {
		cli(t, "", with(strings.Fields(line), "--dir", filepath.Join(t.TempDir(), "none"))...).want(t, exitUsage, names)
	}
}

func TestConsumerHoldMaxReachesTheAuditor(t *testing.T) {
	var u upFlags
	f := pflag.NewFlagSet("up", pflag.ContinueOnError)
	u.owner.register(f)
	u.auditor.register(f)
	stopOnError(t, f.Parse([]string{"--consumer-hold-max", "1GiB"}))
	stopOnError(t, u.validate())
	if got := u.auditor.config.ConsumerHoldMax; got != 1<<30 {
		t.Errorf("the auditor's limit is %d", got)
	}
	cli(t, "", "auditor", "--consumer-hold-max", "1MiB").want(t, exitUsage, "64MiB")
}

// BenchmarkDeletePrefix deletes 10,000 streams through a writer.
func BenchmarkDeletePrefix(b *testing.B) {
	w := start(b, "up", "--dir", b.TempDir())
	c, err := client.New(client.Config{URL: w.url})
	if err != nil {
		b.Fatal(err)
	}
	var rows strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&rows, "{\"k\":\"t/%d\"}\n", i)
	}
	for b.Loop() {
		b.StopTimer()
		in := streams{in: strings.NewReader(rows.String()), out: io.Discard, err: b.Output()}
		if code := run(b.Context(), []string{"append", "--key-field", "k", "--ack", "shared", "--server", w.url}, in); code != exitOK {
			b.Fatalf("append: exit %d", code)
		}
		b.StartTimer()
		if got, err := c.DeletePrefix(b.Context(), "t/", client.DeleteOptions{}); err != nil || got.Streams != 10_000 {
			b.Fatalf("%+v, %v", got, err)
		}
	}
}

func TestConsumeStopsAtAnUnprintableRow(t *testing.T) {
	t.Parallel()
	w := start(t, newDataSet(t, "sqlite").writerArgs(t.TempDir())...)
	cli(t, "1\n2\ntext\n3\n", "append", "s", "--server", w.url).want(t, exitOK)
	for _, want := range []string{"1\n2\n", ""} {
		r := cli(t, "", "consume", "s", "--name", "c", "--format", "json", "--server", w.url)
		if r.want(t, exitFailed, "--format"); r.out != want {
			t.Errorf("printed %q, want %q", r.out, want)
		}
	}
	cli(t, "", "consume", "s", "--name", "c", "--server", w.url).wantOut(t, "text 3")
	w.end(t)
}
