package cli

import "testing"

func TestKeyFieldFallsBackAsOverHTTP(t *testing.T) {
	up := startUp(t, t.TempDir(), "--shards", "1")
	defer up.end(t)
	const events = `[{"k":"a","at":1600000000},{"at":1600000001},{"k":"a","at":"0001-01-01"}]`
	route := func(more ...string) []string {
		return append([]string{"append", "--key-field", "k", "--time-field", "at", "--format", "json", "--server", up.url}, more...)
	}
	cli(t, events, route("--json")...).want(t, exitOK, `"unrouted": 1`, `"untimed": 1`, "element 2", "element 3")
	cli(t, "", "cat", "unrouted", "--until", "2021-01-01", "--server", up.url).want(t, exitOK, "1600000001")
	cli(t, "", "cat", "a", "--since", "1h", "--server", up.url).want(t, exitOK, "0001-01-01")
	cli(t, events, route("--default-stream", "rest")...).want(t, exitOK, "3 rows")
	cli(t, "", "cat", "rest", "--server", up.url).want(t, exitOK, "1600000001")
	cli(t, events, route("--strict")...).want(t, exitFailed, "line 1, element 2", "1 row")
	cli(t, events, route("--default-stream", "~x")...).want(t, exitUsage, "--default-stream")
	cli(t, events, route("--default-stream", "rest", "--strict")...).want(t, exitUsage, "--default-stream")
}
