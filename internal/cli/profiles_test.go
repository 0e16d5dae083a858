//go:build unix

package cli

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestProfilesNeedAnUnlimitedAdmin(t *testing.T) {
	dir, k := t.TempDir(), newKeyring(t, "admin admin", "user append,read", "team admin --streams team/")
	store := "standard=file://" + filepath.Join(dir, "bucket")
	tier := []string{"--http", "127.0.0.1:0", "--store", store, "--catalog", "sqlite://" + filepath.Join(dir, "catalog.db")}
	for _, args := range [][]string{
		{"up", "--http", "127.0.0.1:0", "--dir", dir, "--shards", "1"},
		with([]string{"writer", "--dir", t.TempDir(), "--shards", "auto"}, tier...),
		with([]string{"reader"}, tier...),
		with([]string{"auditor"}, tier...),
		{"cache", "--listen", "127.0.0.1:0", "--cache-dir", t.TempDir(), "--cache-bytes", "64MiB", "--store", store},
	} {
		server := serve(t, with(args, "--pprof", "--token-file", k.file)...)
		for name, want := range map[string]int{"": 401, "user": 403, "team": 403, "admin": 200} {
			if got := statusOfCall(t, http.DefaultClient, http.MethodGet, server.url+profilesPath+"goroutine", k.tokens[name]); got != want {
				t.Errorf("%s, token %q: status %d, want %d", args[0], name, got, want)
			}
		}
		server.end(t)
	}
}

func TestProfilesOfAnOpenServer(t *testing.T) {
	on, off := startUp(t, t.TempDir(), "--shards", "1", "--pprof"), startUp(t, t.TempDir(), "--shards", "1")
	for name, want := range map[string]int{"": 200, "heap": 200, "trace?seconds=0.01": 200, "cmdline": 404, "unknown": 404} {
		if got := statusOfCall(t, http.DefaultClient, http.MethodGet, on.url+profilesPath+name, ""); got != want {
			t.Errorf("%q: status %d, want %d", name, got, want)
		}
		if got := statusOfCall(t, http.DefaultClient, http.MethodGet, off.url+profilesPath+name, ""); got != http.StatusNotFound {
			t.Errorf("%q without --pprof: status %d", name, got)
		}
	}
	on.end(t)
	off.end(t)
}

func TestRemoteProfilesNeedTokens(t *testing.T) {
	for tokens, refused := range map[string]bool{"": true, "tokens": false} {
		flags := accessFlags{profiles: true, tokens: tokens}
		_, ofCache := (&cacheFlags{listen: ":8091", remote: true, access: flags}).validate()
		ofOthers := (&listenFlags{http: ":8420", remote: true, access: flags}).validate()
		for _, err := range []error{ofCache, ofOthers} {
			if got := err != nil && strings.Contains(err.Error(), "--pprof"); got != refused {
				t.Errorf("--token-file %q: %v", tokens, err)
			}
		}
	}
}
