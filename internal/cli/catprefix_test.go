package cli

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestCatPrefix(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	cli(t, "a\n", "append", "p/1", "--server", up.url).want(t, exitOK)
	cli(t, "x\n", "append", "q", "--server", up.url, "--ack", "shared").want(t, exitOK)
	cli(t, "b\n", "append", "p/2", "--server", up.url).want(t, exitOK)
	cold := []string{"--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	reader := []string{"--server", start(t, with([]string{"reader"}, cold...)...).url}
	cat := func(where []string, args string) result {
		return cli(t, "", with(strings.Fields("cat "+args), where...)...)
	}
	for _, where := range [][]string{{"--dir", dir}, {"--server", up.url}, cold, reader} {
		cat(where, "--prefix p/ --owner --since 1h").wantRows(t, "p/1 a p/2 b", false)
		cat(where, "--prefix p/ --until 1h").wantRows(t, "", false)
		cat(where, "--prefix= --limit 2").wantRows(t, "p/1 a q x", false)
		cat(where, "--prefix p/ --format raw").wantRows(t, "ab", false)
		cat(where, "--prefix p/2 --ndjson").want(t, exitOK, `"stream":"p/2"`)
	}
	cat(cold, "--prefix p/ --published").wantRows(t, "p/1 a", false)
	cat(reader, "--prefix p/2 --published").wantRows(t, "", false)
	for _, args := range []string{"", "q --prefix p", "--prefix p --from 1", "--prefix p --tail 1 --published"} {
		cat(cold, args).want(t, exitUsage, "--prefix")
	}
	up.end(t)
	for _, where := range [][]string{{"--dir", dir}, cold, reader} {
		cat(where, "--prefix p/").wantRows(t, "p/1 a p/2 b", false)
	}
}

func TestCatIgnoresThePrefixSetting(t *testing.T) {
	up := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, "x\n", "append", "q", "--server", up.url).want(t, exitOK)
	t.Setenv("STRANDLINE_PREFIX", "p/")
	cli(t, "", "cat", "q", "--server", up.url).wantRows(t, "x", false)
}

func TestReaderRefersOTLPToAWriter(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	writer := startWriter(t, tier, t.TempDir(), "--segment-age", "1h")
	cli(t, "row\n", "append", "logs/a", "--server", writer.url).want(t, exitOK)
	reader := start(t, with([]string{"reader"}, tier...)...)
	cli(t, "", "cat", "--prefix", "logs/", "--server", reader.url).wantRows(t, "logs/a row", false)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, reader.url+"/v1/logs", strings.NewReader("{}"))
	stopOnError(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	stopOnError(t, err)
	body, err := io.ReadAll(resp.Body)
	stopOnError(t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != http.StatusNotFound || !strings.Contains(string(body), "to a writer") {
		t.Errorf("OTLP at a reader: %s: %s", resp.Status, body)
	}
}

func TestTailOfAPrefixCrossesReshards(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, rows := range []string{"a\nb\nc\n", "", "d\n"} {
		cli(t, "", "topology", "set", "--shards", strconv.Itoa(i+1), "--dir", dir).want(t, exitOK)
		if rows != "" {
			up := startUp(t, dir)
			cli(t, rows, "append", "p/1", "--server", up.url).want(t, exitOK)
			up.end(t)
		}
	}
	up := startUp(t, dir)
	cli(t, "e\n", "append", "p/1", "--server", up.url).want(t, exitOK)
	for _, where := range [][]string{{"--dir", dir}, {"--server", up.url}} {
		for args, want := range map[string]string{
			"-n 0": "", "-n 2": "de", "-n 4": "bcde", "-n 9": "abcde", "--contains b": "b", "-f -n 3 --limit 3": "cde",
		} {
			cli(t, "", with(strings.Fields("tail --prefix p/ --format raw "+args), where...)...).wantRows(t, want, false)
		}
	}
}

func TestReadsExplainTheirRefusals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	created := cli(t, "", "token", "new", "team", "--scopes", "read,append", "--streams", "a/")
	token, entry, _ := strings.Cut(strings.TrimSpace(created.out), "\n")
	from, tokens := filepath.Join(dir, "token"), filepath.Join(dir, "tokens")
	stopOnError(t, errors.Join(os.WriteFile(from, []byte(token+"\n"), 0o600), os.WriteFile(tokens, []byte(entry+"\n"), 0o600)))
	up := startUp(t, t.TempDir(), "--shards", "1", "--token-file", tokens)
	anonymous := []string{"--server", up.url}
	team := with(anonymous, "--token-from", from)
	cli(t, "x\n", with(team, "append", "a/1")...).want(t, exitOK)
	for _, command := range []string{"cat", "tail"} {
		cli(t, "", with(team, command, "--prefix", "b/")...).want(t, exitFailed, `"a/"`)
		cli(t, "", with(team, command, "--prefix", "a")...).wantRows(t, "a/1 x", false)
		cli(t, "", with(team, command, "a/1", "--format", "logs", "--json")...).want(t, exitUsage, "--json")
	}
	cli(t, "", with(team, "streams", "--prefix", "b/")...).want(t, exitFailed, `"a/"`)
	cli(t, "", with(team, "consume", "a/1", "--name", "c", "--format", "logs")...).want(t, exitOK, "x")
	for _, args := range []string{"cat a/1", "tail --prefix a/", "streams", "append a/1", "consume a/1 --name c", "export --prefix a/ --to " + t.TempDir()} {
		cli(t, "x\n", with(strings.Fields(args), anonymous...)...).want(t, exitFailed, "--token-from")
	}
}
