package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestInputAndOutputFormats(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir)
	served := func(stdin, args string) result {
		return cli(t, stdin, append(strings.Split(args, " "), "--server", up.url)...)
	}
	prints := func(r result, want string) {
		t.Helper()
		if r.code != exitOK || r.out != want {
			t.Errorf("got %q, want %q; exit %d: %s", r.out, want, r.code, r.err)
		}
	}
	post := func(path, kind, body string) {
		t.Helper()
		res, err := http.Post(up.url+path, kind, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, res.Status, err)
		}
	}

	events := []string{`{"m":{"k":"e","t":0}}`, `{"m":{"k":"e","t":"2020-01-02 10:00:00"}}`, `{"m":{"k":"e","t":1600000000000}}`}
	packed := string(zstd.EncodeTo(nil, []byte("\ufeff["+strings.Join(events, ",\r\n")+"]")))
	file := filepath.Join(t.TempDir(), "events")
	if err := os.WriteFile(file, []byte(packed), 0o600); err != nil {
		t.Fatal(err)
	}
	served("", "append --format json --key-field m.k --time-field m.t --txn t1 --ack shared --file "+file).want(t, exitOK, "3 rows", "UTC")
	for args, want := range map[string][]string{
		"tail e":                    events,
		"cat e --tail 2 --limit 1":  events[1:2],
		"tail -f -n 1 --limit 1 e":  events[2:],
		"cat e --tail 1 --until 7d": events[2:],
		"cat e --from now":          nil,
		"cat e --since 2020-01-02 --until 2020-09-13T14:26:40+02:00": events[1:2],
	} {
		args += " --format raw"
		prints(served("", args), strings.Join(want, ""))
		prints(cli(t, "", append(strings.Fields(args), "--dir", dir)...), strings.Join(want, ""))
	}
	served("", "cat e --until 2020-01-02").want(t, exitOK, "UTC")

	served(packed, "append undecoded").want(t, exitFailed, "zstd", "--file")
	served(packed, "append undecoded --format lines").want(t, exitOK)
	prints(served("", "cat undecoded"), strings.TrimSuffix(packed, "\n")+"\n")
	served("", "append e --format raw --file "+file).want(t, exitOK, "1 row")
	prints(served("", "tail e -n 1 --format raw"), packed)

	served(`{"payload":""}`, "append e --format envelope").want(t, exitOK, "1 row")
	export := served("", "cat e --ndjson")
	export.want(t, exitOK, `"ts":"1970-01-01T00:00:00Z","txn":"t1"`)
	served(export.out, "append piped --format envelope").want(t, exitOK, "5 rows")
	post("/v1/streams/posted/rows", "application/x-ndjson", export.out)
	position := regexp.MustCompile(`"stream".*"seq":\d+|"token":"[^"]+"`)
	for _, stream := range []string{"piped", "posted"} {
		copied := served("", "cat --ndjson "+stream)
		copied.out = position.ReplaceAllString(copied.out, "")
		prints(copied, position.ReplaceAllString(export.out, ""))
	}

	post("/v1/logs", "application/json", `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"disk full"}}]}]}]}`)
	served("", "cat otlp-unknown --format otlp-json").want(t, exitOK, `{"resourceLogs":`, `"body":{"stringValue":"disk full"}`)
	served("", "cat e --format otlp-json").want(t, exitFailed, "row 1.", "--format")

	served("[1,\n\n2,\nx]", "append bad --format json").want(t, exitFailed, "line 4", "2 rows")
	served("1\nx", "append bad --format json --producer p --sequence 1").want(t, exitFailed, "line 2", "0 rows")
	served(strings.Repeat("\n", 300), "append wide --txn "+strings.Repeat("t", 60_000)).want(t, exitOK, "300 rows")
	for _, args := range []string{"append s --format csv", "append s --format raw --time-field t", "cat e --limit 0", "tail e -n -1", "cat e -f --until 1h"} {
		served("", args).want(t, exitUsage)
	}

	const name = "a\x1b[2J\tb"
	for _, args := range []string{"append --ack shared " + name, "streams"} {
		served("row", args).want(t, exitOK, `a\x1b[2J\tb`)
	}
}

func TestInputMistakes(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	served := func(stdin, args string) result {
		return cli(t, stdin, with(strings.Fields(args), "--server", up.url)...)
	}
	const wide, indented = "\xfe\xff\x00a\x00\n\x00b", "[\n {}\n]\n"
	for _, args := range []string{"append s", "append s --file -"} {
		served(wide, args).wantNot(t, "warning")
		served("", "tail s -n 2").wantOut(t, "a b")
		served(indented, args).want(t, exitOK, "3 rows", "--format json")
		served(indented, args+" --format lines").wantNot(t, "warning")
		served("{}\n{}\n", args).wantNot(t, "warning")
	}
	for _, args := range []string{"append s", "append s --file -", "append s --format json"} {
		for _, input := range []string{"\xff\xfe\x00\x001\x00\x00\x00", "1\x002\x003\x00\n\x00", "\xfe\xff\xd8\x3d\x00\n"} {
			served(input, strings.Replace(args, " s", " refused", 1)).want(t, exitFailed, "iconv")
		}
	}
	const unmarked = "\x1f\x04\n\x00@\x04\n\x00" // two lines of Cyrillic in UTF-16
	for _, args := range []string{"", " --file -", " --producer p --sequence 1"} {
		served(unmarked, "append refused"+args).want(t, exitFailed, "line 2", "iconv", "--format lines")
	}
	served(unmarked, "append named --format lines").want(t, exitOK, "3 rows")
	served(strings.Repeat("text\n", 1<<17)+"\x00\n", "append late").want(t, exitFailed, "line 131073", "were not appended")
	served("", "cat refused").want(t, exitFailed, "no such stream")
	served("a\rb\r", "append s").want(t, exitOK, "1 row", "only LF")
	served(`{"k":"s"}`+"\r"+`{"k":"s"}`+"\r", "append --key-field k").want(t, exitOK, "2 rows")
	served("\ufeffa", "append marked").want(t, exitOK)
	served("\ufeffb", "append marked --format lines").wantNot(t, "warning")
	served("\xff\xfecd", "append marked --format lines").want(t, exitOK, "--file -")
	served("", "cat marked --format raw").wantOut(t, "a\ufeffb\xff\xfecd")
	served(wide[:5], "append binary --format raw").want(t, exitOK) // with its line feed, the request is valid UTF-16
	served("", "cat binary --format raw").wantOut(t, wide[:5])
}
