package cli

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

func TestTokenLimitFlags(t *testing.T) {
	t.Parallel()
	newToken := func(args ...string) result {
		return cli(t, "", with([]string{"token", "new", "t", "--scopes", "read"}, args...)...)
	}
	newToken("--streams", "b/,a/", "--streams", "a/x", "--cursors", "c", "--expires", "2999-01-02T03:04:05+01:00").
		want(t, exitOK, "\n#!v2 t read streams=a/,b/ cursors=c expires=2999-01-02T02:04:05Z sha256:")
	newToken("--streams", "a/", "--read-streams", "b/").want(t, exitOK, "\n#!v3 t read streams=a/ read-streams=b/ sha256:")
	newToken("--read-streams", "b/").want(t, exitUsage, "--streams")
	newToken("--expires", "90d").want(t, exitOK, "\n#!v2 t read expires=")
	newToken().want(t, exitOK, "\nt read sha256:")
	for flag, values := range map[string][]string{
		"--streams": {"", "a,", "a/*", "a, b", "~audit/"}, "--cursors": {"", ","}, "--expires": {"", "0d", "-1h", "soon", "2001-01-01T00:00:00Z"},
	} {
		for _, value := range values {
			newToken(flag+"="+value).want(t, exitUsage, flag)
		}
	}
}

func teamStream(prefix string, shard segment.Shard) string {
	for segment.ShardOf(prefix, 4) != shard {
		prefix += "x"
	}
	return prefix
}

func TestLimitedTokenThroughTwoWriters(t *testing.T) {
	t.Parallel()
	k := newKeyring(t, "root append,read,admin", "team append,read,admin --streams team/ --cursors app --expires 1d", "dashboard view")
	tier, dir, port := shared(t), t.TempDir(), testport.Address(t)
	common := []string{"--token-file", k.file, "--otlp-deduplicate"}
	near := startWriter(t, tier, filepath.Join(dir, "a"), with(common, "--shards", "0-1", "--token-from", k.from("root"), "--otlp-grpc", port)...)
	far := startWriter(t, tier, filepath.Join(dir, "b"), with(common, "--shards", "2-3")...)
	as := func(token, stdin, args string) result {
		return cli(t, stdin, with(strings.Fields(args), "--server", near.url, "--token-from", k.from(token))...)
	}
	own, foreign := teamStream("team/s", 3), teamStream("theirs/s", 3)
	as("root", "secret\n", "append "+foreign).want(t, exitOK)

	t.Run("commands", func(t *testing.T) {
		for _, step := range []struct{ stdin, args, prints string }{
			{"one\ntwo\n", "append " + own, "2 rows"},
			{`{"k":"team/1"}` + "\n" + `{"k":"team/2"}`, "append --key-field k --ack shared", "2 rows"},
			{"", "cat " + own, "two"},
			{"", "tail -f -n 1 --limit 1 " + own, "two"},
			{"", "streams --long", own},
			{"", "consume --name app1 " + own, "two"},
			{"", "cursors ls", "app1"},
			{"", "cursors reset " + own + " app1", "app1"},
			{"", "cursors rm " + own + " app1", "app1"},
			{"", "retention set team/ --age 30d", "30d"},
			{"", "retention ls", "team/"},
			{"", "retention rm team/", "team/"},
			{"three\n", "append " + own, "1 row"},
			{"", "trim " + own + " --before 0s", own},
			{"", "rm " + own, own},
			{"", "rm --prefix t --yes", "2 streams"},
			{"", "rm --prefix t --purge --yes", "will end as partial"},
			{"", "rm --prefix t --dry-run", `covers only "team/"`},
			{"", "rm --prefix t --purge --yes --json", `"limited_to"`},
		} {
			r := as("team", step.stdin, step.args)
			lengthens := step.args == "retention rm team/"
			if r.want(t, exitOK, step.prints); strings.Contains(r.out+r.err, "theirs") || strings.Contains(r.err, "warning") != lengthens {
				t.Errorf("%s: %s%s", step.args, r.out, r.err)
			}
		}
		for _, args := range []string{"append " + foreign, "cat " + foreign, "rm " + foreign, "consume --name other team/1", "status", "events", "scan 3"} {
			as("team", "row\n", args).want(t, exitFailed, "forbidden")
		}
		as("dashboard", "", "consume --name c "+foreign).want(t, exitFailed, "forbidden")
		as("dashboard", "", "cat "+foreign).wantOut(t, "secret")
		as("dashboard", "", "status").want(t, exitOK)
		as("dashboard", "", "events").want(t, exitOK, "deleted by token team")
		for token, want := range map[string]int{"dashboard": 200, "team": 403} {
			if got := statusOfCall(t, http.DefaultClient, http.MethodGet, near.url+"/metrics", k.tokens[token]); got != want {
				t.Errorf("/metrics as %s: %d", token, got)
			}
		}
	})

	t.Run("OTLP", func(t *testing.T) {
		conn, err := grpc.NewClient(port, grpc.WithTransportCredentials(insecure.NewCredentials()))
		stopOnError(t, err)
		defer func() { _ = conn.Close() }()
		request := func(streams ...string) plogotlp.ExportRequest {
			logs := plog.NewLogs()
			for _, stream := range streams {
				rl := logs.ResourceLogs().AppendEmpty()
				rl.Resource().Attributes().PutStr("service.name", stream)
				rl.ScopeLogs().AppendEmpty().LogRecords().AppendEmpty().SetTimestamp(1)
			}
			return plogotlp.NewExportRequestFromLogs(logs)
		}
		ctx, logs := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+k.tokens["team"]), teamStream("team/logs", 3)
		moved := teamStream("team/api", 3)
		service := strings.TrimPrefix(moved, "team/")
		got, err := plogotlp.NewGRPCClient(conn).Export(ctx, request(foreign, logs, service))
		stopOnError(t, err)
		if rejected := got.PartialSuccess().RejectedLogRecords(); rejected != 0 {
			t.Fatalf("%d records were rejected", rejected)
		}
		// The owner recognises the retry only if the first attempt reached it with the sender's token.
		body, err := request(foreign, logs, service).MarshalProto()
		stopOnError(t, err)
		retry, err := http.NewRequestWithContext(t.Context(), http.MethodPost, far.url+"/v1/logs", strings.NewReader(string(body)))
		stopOnError(t, err)
		retry.Header = http.Header{"Authorization": {"Bearer " + k.tokens["team"]}, "Content-Type": {"application/x-protobuf"}}
		resp, err := http.DefaultClient.Do(retry)
		stopOnError(t, err)
		stopOnError(t, resp.Body.Close())
		for _, stream := range []string{logs, moved, "team/" + foreign} {
			if r := as("team", "", "cat --ndjson "+stream); resp.StatusCode != 200 || strings.Count(r.out, "\n") != 1 {
				t.Errorf("the retry: %s; rows of %s: %s%s", resp.Status, stream, r.out, r.err)
			}
		}
		as("root", "", "cat "+foreign).wantOut(t, "secret")
	})
}

func TestLimitedTokenReadsUnpublishedRowsOfADataDirectory(t *testing.T) {
	t.Parallel()
	k, dir := newKeyring(t, "team append,read,admin --streams team/"), t.TempDir()
	up := startUp(t, dir, "--token-file", k.file, "--segment-age", "1h")
	cli(t, "one\n", "append", "team/s", "--server", up.url, "--token-from", k.from("team")).want(t, exitOK)
	cli(t, "", "cat", "team/s", "--dir", dir, "--token-from", k.from("team")).wantRows(t, "one", false)
	cli(t, "", "rm", "team/s", "--dir", dir, "--token-from", k.from("team")).want(t, exitOK)
	cli(t, "", "events", "--dir", dir).want(t, exitOK, "deleted by token team")
}

func TestDirectCommandsDoNotNarrowToALimitedTokenSilently(t *testing.T) {
	t.Parallel()
	k, dir := newKeyring(t, "root append,read,admin", "team append,read,admin --streams org/team/", "janitor admin --streams org/team/"), t.TempDir()
	up := startUp(t, dir, "--token-file", k.file, "--segment-age", "1h")
	cli(t, "published\n", "append", "org/partly", "--ack", "shared", "--server", up.url, "--token-from", k.from("root")).want(t, exitOK)
	for _, stream := range []string{"org/team/s", "org/other", "org/partly"} {
		cli(t, "row\n", "append", stream, "--server", up.url, "--token-from", k.from("root")).want(t, exitOK)
	}
	as := func(token, args string) result {
		return cli(t, "", with(strings.Fields(args), "--dir", dir, "--token-from", k.from(token))...)
	}
	for _, args := range []string{"cat --prefix org/", "streams", "cursors ls"} {
		r := as("team", args)
		if r.want(t, exitOK, "token is limited"); strings.Contains(r.out, "org/partly") {
			t.Errorf("%s shows a part of another team's stream: %s", args, r.out)
		}
		as("root", args).wantNot(t, "warning")
	}
	for _, token := range []string{"team", "janitor"} {
		for _, args := range []string{"rm --prefix org/ --yes", "rm org/other", "trim org/other 2", "cursors reset org/other c --to end"} {
			r := as(token, args)
			if r.want(t, exitFailed, "forbidden"); strings.Contains(r.err, "unpublished") {
				t.Errorf("%s blames unpublished rows: %s", args, r.err)
			}
		}
	}
	as("team", "cursors reset --prefix org/ c --to end").want(t, exitFailed, "forbidden")
	as("team", "cursors ls org/other").want(t, exitFailed, "forbidden")
	as("root", "rm --prefix org/ --dry-run").want(t, exitOK, "3 streams")
	as("team", "rm --prefix org/team/ --yes").want(t, exitOK, "1 stream")
	as("root", "rm --prefix org/ --yes").want(t, exitOK, "2 streams")
	events := as("root", "events")
	if events.want(t, exitOK, "by token root for "+journal.LocalUser(), "by token team"); strings.Contains(events.out, "token team for") {
		t.Errorf("a limited token must be recorded alone, to find its own deletes:\n%s", events.out)
	}
}

func TestAMistakeInItsOwnCredentialsNeverMakesADeleteTakeAShard(t *testing.T) {
	t.Parallel()
	k, m, dir := newKeyring(t, "root append,read,admin"), newMutual(t), t.TempDir()
	up := startUp(t, dir, "--token-file", k.file, "--tls-cert", m.cert, "--tls-key", m.key, "--tls-client-ca", m.ca.File, "--segment-age", "1h")
	token := []string{"--token-from", k.from("root")}
	right := with(m.callingFlags, token...)
	cli(t, "row\n", with([]string{"append", "s", "--server", up.url}, right...)...).want(t, exitOK)
	for flag, flags := range map[string][]string{
		"--token-from":  with(m.callingFlags, "--token-from", filepath.Join(dir, "missing")),
		"--ca":          with(token, "--client-cert", m.myCert, "--client-key", m.myKey),
		"--client-cert": with(token, "--ca", m.ca.File),
	} {
		for _, args := range []string{"rm s --force", "rm --prefix s --yes --force", "trim s 2"} {
			r := cli(t, "", with(with(strings.Fields(args), "--dir", dir), flags...)...)
			if r.code == exitOK || !strings.Contains(r.err, flag) || strings.Contains(r.err, "cannot be reached (") {
				t.Fatalf("%s with a wrong %s: exit %d: %s", args, flag, r.code, r.err)
			}
		}
	}
	cli(t, "", with([]string{"cat", "s", "--server", up.url}, right...)...).want(t, exitOK, "row")
}

func TestKeyFieldNamesTheStreamsThatWereRefused(t *testing.T) {
	t.Parallel()
	k := newKeyring(t, "team append --streams team/")
	up := startUp(t, t.TempDir(), "--token-file", k.file)
	cli(t, `{"k":"team/1"}`+"\n"+`{"k":"theirs"}`+"\n"+`{"k":"team/2"}`+"\n", "append", "--key-field", "k", "--server", up.url, "--token-from", k.from("team")).
		want(t, exitFailed, "forbidden", "lines 1 to 3", `1 stream ["theirs"]`)
}
