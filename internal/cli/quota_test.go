package cli

import (
	"bufio"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/strandline/strandline/internal/harness/testport"
)

func TestTokenQuotaFlags(t *testing.T) {
	t.Parallel()
	newToken := func(args ...string) result {
		return cli(t, "", with([]string{"token", "new", "t", "--scopes", "append"}, args...)...)
	}
	newToken("--append-rate", "2MiB", "--max-reads", "16").want(t, exitOK, "\n#!v4 t append append-rate=2MiB max-reads=16 sha256:")
	for _, flag := range []string{"--append-rate", "--max-reads"} {
		for _, value := range []string{"", "0", "-1", "many"} {
			newToken(flag+"="+value).want(t, exitUsage, flag)
		}
	}
}

// quotaSite is two writers. The stream far belongs to the second, and requests go to the first.
type quotaSite struct {
	t         *testing.T
	keys      *keyring
	urls      [2]string
	near, far string
	grpc      string
}

func newQuotaSite(t *testing.T, tokens ...string) *quotaSite {
	s := &quotaSite{t: t, keys: newKeyring(t, append(tokens, "root append,read,admin")...), near: teamStream("n", 0), far: teamStream("f", 3), grpc: testport.Address(t)}
	tier, dir := shared(t), t.TempDir()
	s.urls[0] = startWriter(t, tier, filepath.Join(dir, "a"), "--token-file", s.keys.file, "--shards", "0-1", "--token-from", s.keys.from("root"), "--otlp-grpc", s.grpc).url
	s.urls[1] = startWriter(t, tier, filepath.Join(dir, "b"), "--token-file", s.keys.file, "--shards", "2-3").url
	return s
}

func (s *quotaSite) run(token, stdin, args string) result {
	return cli(s.t, stdin, with(strings.Fields(args), "--server", s.urls[0], "--token-from", s.keys.from(token))...)
}

// open leaves the response's body open until the test ends.
func (s *quotaSite) open(token, method, url, body string) *http.Response {
	req, err := http.NewRequestWithContext(s.t.Context(), method, url, strings.NewReader(body))
	stopOnError(s.t, err)
	req.Header.Set("Authorization", "Bearer "+s.keys.tokens[token])
	if strings.HasSuffix(url, "/v1/logs") {
		req.Header.Set("Content-Type", "application/x-protobuf")
	}
	resp, err := http.DefaultClient.Do(req)
	stopOnError(s.t, err)
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// want sends a request to the first writer.
//
//nolint:bodyclose // by open
func (s *quotaSite) want(code int, token, method, path, body string) (closeBody func() error) {
	s.t.Helper()
	resp := s.open(token, method, s.urls[0]+path, body)
	if retry := resp.Header.Get("Retry-After"); resp.StatusCode != code || (retry != "") != (code == http.StatusTooManyRequests) {
		s.t.Errorf("%s %s as %s: %d with Retry-After %q, want %d", method, path, token, resp.StatusCode, retry, code)
	}
	return resp.Body.Close
}

// total sums a series over both writers.
func (s *quotaSite) total(series string) (sum float64) {
	for _, url := range s.urls {
		text, err := io.ReadAll(s.open("root", http.MethodGet, url+"/metrics", "").Body) //nolint:bodyclose // by open
		stopOnError(s.t, err)
		if m := regexp.MustCompile(regexp.QuoteMeta("strandline_caller_"+series) + ` (\S+)`).FindSubmatch(text); m != nil {
			n, err := strconv.ParseFloat(string(m[1]), 64)
			stopOnError(s.t, err)
			sum += n
		}
	}
	return sum
}

func logsFor(size int, streams ...string) plogotlp.ExportRequest {
	logs := plog.NewLogs()
	for _, stream := range streams {
		rl := logs.ResourceLogs().AppendEmpty()
		rl.Resource().Attributes().PutStr("service.name", stream)
		rl.ScopeLogs().AppendEmpty().LogRecords().AppendEmpty().Body().SetStr(strings.Repeat("l", size))
	}
	return plogotlp.NewExportRequestFromLogs(logs)
}

func TestAppendRateThroughTwoWriters(t *testing.T) {
	t.Parallel()
	s := newQuotaSite(t, "slow append --append-rate 1B", "logs append --append-rate 1B", "paced append,read --append-rate 10KiB", "free append", "burst append --append-rate 100KiB")
	rows, large := "/v1/streams/"+s.far+"/rows", strings.Repeat("x", 10_000)

	s.want(http.StatusOK, "slow", http.MethodPost, rows, large)
	s.want(http.StatusTooManyRequests, "slow", http.MethodPost, rows, "x")
	s.want(http.StatusTooManyRequests, "slow", http.MethodPost, "/v1/rows", `{"stream":"`+s.far+`","rows":1}`+"\nx\n")
	for series, want := range map[string]float64{
		`requests_total{caller="slow"}`: 3, `bytes_total{caller="slow",direction="in"}`: 10_000, `refusals_total{caller="slow",reason="append-rate"}`: 2,
	} {
		if got := s.total(series); got != want {
			t.Errorf("%s is %v, want %v", series, got, want)
		}
	}
	s.run("root", "", "status").want(t, exitOK, "slow was limited in the last minute at "+s.urls[1], "append-rate")
	s.run("root", "", "status --json").want(t, exitOK, "limited_callers", `"slow"`)

	conn, err := grpc.NewClient(s.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	stopOnError(t, err)
	defer func() { _ = conn.Close() }()
	export := func(token string, request plogotlp.ExportRequest) *status.Status {
		_, err := plogotlp.NewGRPCClient(conn).Export(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+s.keys.tokens[token]), request)
		return status.Convert(err)
	}
	request := logsFor(10_000, s.near, s.far)
	stopOnError(t, export("logs", request).Err())
	if st := export("logs", request); st.Code() != grpccodes.ResourceExhausted || len(st.Details()) != 1 {
		t.Errorf("OTLP over gRPC: %v", st)
	}
	body, err := request.MarshalProto()
	stopOnError(t, err)
	s.want(http.StatusTooManyRequests, "logs", http.MethodPost, "/v1/logs", string(body))
	stopOnError(t, export("free", logsFor(10_000, s.far)).Err()) // forwarded with the writer's own token
	if free, root := s.total(`bytes_total{caller="free",direction="in"}`), s.total(`bytes_total{caller="root",direction="in"}`); free < 10_000 || root != 0 {
		t.Errorf("forwarded logs count %v bytes for their sender, and %v for the writer", free, root)
	}

	// A series of requests without pauses is delayed, as Fluent Bit needs. The first is more than a second of the rate.
	body, err = logsFor(130_000, s.far).MarshalProto()
	stopOnError(t, err)
	s.want(http.StatusOK, "burst", http.MethodPost, "/v1/logs", string(body))
	stopOnError(t, export("burst", logsFor(20_000, s.far)).Err())
	s.want(http.StatusOK, "burst", http.MethodPost, rows, large)
	s.want(http.StatusOK, "burst", http.MethodPost, "/v1/streams/"+s.near+"/rows", large)

	// Only the owner is over its rate. A refusal would make the sender repeat the row of the other stream.
	near, far := teamStream("paced", 0), teamStream("paced", 3)
	s.want(http.StatusOK, "paced", http.MethodPost, "/v1/streams/"+far+"/rows", large+large)
	stopOnError(t, export("paced", logsFor(20_000, near, far)).Err())
	s.run("paced", "last\n", "append --retry-for 0s "+far).want(t, exitOK, "1 row")
	if r := s.run("paced", "", "cat --ndjson "+far); strings.Count(r.out, "\n") != 3 {
		t.Errorf("%d rows: %s", strings.Count(r.out, "\n"), r.err)
	}

	s.keys.lines[0] = strings.Replace(s.keys.lines[0], "append-rate=1B", "append-rate=1MiB", 1)
	s.keys.write(t, s.keys.lines...)
	for end := time.Now().Add(time.Minute); statusOfCall(t, http.DefaultClient, http.MethodPost, s.urls[0]+rows, s.keys.tokens["slow"]) != http.StatusOK; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the raised limit has no effect")
		}
	}
}

func TestMaxReadsThroughTwoWriters(t *testing.T) {
	t.Parallel()
	s := newQuotaSite(t, "team read --max-reads 1")
	s.run("root", "row\n", "append "+s.far).want(t, exitOK)
	rows := "/v1/streams/" + s.far + "/rows"
	s.run("team", "", "cat --prefix f").want(t, exitOK, "row") // it reads at the owner too

	endFollow := s.want(http.StatusOK, "team", http.MethodGet, "/v1/streams/"+s.near+"/rows?follow=true", "")
	s.want(http.StatusTooManyRequests, "team", http.MethodGet, rows, "")
	s.want(http.StatusTooManyRequests, "team", http.MethodPost, "/v1/streams/"+s.far+"/cursors/c/pull", "")
	s.want(http.StatusOK, "team", http.MethodGet, "/v1/streams", "")
	s.want(http.StatusOK, "root", http.MethodGet, rows, "")

	done := make(chan result)
	for _, args := range []string{"cat ", "consume --name c "} {
		go func() { done <- s.run("team", "", args+s.far) }()
	}
	for end := time.Now().Add(time.Minute); s.total(`refusals_total{caller="team",reason="max-reads"}`) < 4; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the commands were not refused")
		}
	}
	stopOnError(t, endFollow())
	for range 2 {
		(<-done).wantOut(t, "row")
	}
	if s.total(`bytes_total{caller="team",direction="out"}`) == 0 {
		t.Error("no bytes were counted")
	}
}

func TestAPrefixFollowIsOneReadInAnyNumberOfShards(t *testing.T) {
	t.Parallel()
	s := newQuotaSite(t, "team read --max-reads 1")
	follow := s.open("team", http.MethodGet, s.urls[0]+"/v1/rows?prefix=f&follow=true", "") //nolint:bodyclose // by open
	lines := bufio.NewScanner(follow.Body)
	for _, stream := range []string{teamStream("f", 2), s.far} {
		s.run("root", "row\n", "append "+stream).want(t, exitOK)
		for !strings.Contains(lines.Text(), strconv.Quote(stream)) {
			if !lines.Scan() {
				t.Fatalf("the follow ended before %s: %v", stream, lines.Err())
			}
		}
	}
	if n := s.total(`refusals_total{caller="team",reason="max-reads"}`); n != 0 {
		t.Errorf("the owner refused %v reads of the follow", n)
	}
	s.want(http.StatusTooManyRequests, "team", http.MethodGet, "/v1/rows?prefix=f&shard=0&from=1.1&wait=0s", "")
}
