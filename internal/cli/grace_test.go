package cli

import (
	"encoding/json"
	"testing"
)

func TestGraceChanges(t *testing.T) {
	dir := t.TempDir()
	startUp(t, dir).end(t)
	for _, step := range []struct {
		flags        []string
		code         int
		names        string
		read, orphan string // what deletes wait for afterwards
	}{
		{nil, exitOK, "default", "10m0s", "1h0m0s"},
		{[]string{"--read-grace", "0s"}, exitUsage, "--read-grace", "10m0s", "1h0m0s"},
		{[]string{"--read-grace", "2h"}, exitUsage, "--orphan-grace", "10m0s", "1h0m0s"},
		{[]string{"--read-grace", "8m", "--orphan-grace", "30m"}, exitOK, "8m0s", "8m0s", "30m0s"},
		{[]string{"--read-grace", "1m"}, exitOK, "1m0s", "8m0s", "30m0s"},
		{[]string{"--read-grace", "1m", "--json"}, exitOK, `"previous"`, "8m0s", "30m0s"},
		{[]string{"--read-grace", "2m", "--orphan-grace", "2h"}, exitFailed, "--read-grace", "8m0s", "30m0s"},
		{[]string{"--orphan-grace", "2h"}, exitOK, "2h0m0s", "8m0s", "2h0m0s"},
	} {
		cli(t, "", with([]string{"grace", "--dir", dir}, step.flags...)...).want(t, step.code, step.names)
		var got struct {
			Read   string `json:"read_grace"`
			Orphan string `json:"orphan_grace"`
		}
		err := json.Unmarshal([]byte(cli(t, "", "status", "--json", "--dir", dir).out), &got)
		if err != nil || got.Read != step.read || got.Orphan != step.orphan {
			t.Fatalf("after %v: %+v, %v", step.flags, got, err)
		}
	}
}
