package cli

import (
	"net/http"
	"strings"
	"testing"
)

func TestStreamsShowsLiveStreams(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1", "--segment-age", "1h")
	served := func(args string) result {
		return cli(t, "row", with(strings.Fields(args), "--server", up.url)...)
	}
	for _, args := range []string{
		"append again", "append deleted", "append emptied", "append kept --ack shared",
		"rm again", "rm deleted", "trim emptied 4", "append again", "append new",
	} {
		served(args).want(t, exitOK)
	}
	const header = "STREAM LIVE FROM LAST STATE "
	served("streams").wantOut(t, header+"again 1.2 1.5 live kept start 1.4 live new start 1.6 live")
	served("streams --all").wantOut(t, header+"again 1.2 1.5 live deleted 1.3 1.2 deleted emptied 1.4 1.3 empty kept start 1.4 live new start 1.6 live")
	served("streams --long").wantNot(t, "emptied")
	served("streams --prefix del").want(t, exitOK, "--all")
	served("streams --json").want(t, exitOK, "emptied")
	served("streams --json --live").wantNot(t, "emptied")
	served("streams --all --live").want(t, exitUsage, "--all")
}

func TestFieldPathDepthIsLimited(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	for depth, allowed := range map[int]bool{16: true, 17: false} {
		path := strings.Repeat("a.", depth-1) + "a"
		row := strings.Repeat(`{"a":`, depth) + `"2020-01-01"` + strings.Repeat("}", depth)
		for flag, args := range map[string][]string{"--key-field": {"append"}, "--time-field": {"append", "s"}} {
			if r := cli(t, row, with(args, flag, path, "--server", up.url)...); allowed {
				r.want(t, exitOK)
			} else {
				r.want(t, exitUsage, flag)
			}
		}
		resp, err := http.Post(up.url+"/v1/streams/s/rows?time_field="+path, "text/plain", strings.NewReader(row))
		stopOnError(t, err)
		stopOnError(t, resp.Body.Close())
		if want := map[bool]int{true: http.StatusOK, false: http.StatusBadRequest}[allowed]; resp.StatusCode != want {
			t.Errorf("time_field of depth %d: status %d, want %d", depth, resp.StatusCode, want)
		}
	}
}
