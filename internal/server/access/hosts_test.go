package access

import (
	"log/slog"
	"os"
	"strings"
	"testing"
)

func TestHosts(t *testing.T) {
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	cfg := HostConfig{Names: []string{"Writer-0.example:8420", ":8420", ""}, Certified: func(name string) bool { return name == "certified.example" }}
	hosts := NewHosts(cfg, slog.New(slog.DiscardHandler))
	for _, own := range []string{
		"", "localhost", "LOCALHOST.:1", "127.0.0.1:8420", "192.0.2.1", "[::1]", "[::1]:8420", machine, "writer-0.example:443", "certified.example",
	} {
		if err := hosts.Check(own); err != nil {
			t.Errorf("%q: %v", own, err)
		}
	}
	for _, foreign := range []string{
		"other.example", "other.example:8420", "localhost.other.example", "127.0.0.1.other.example", "a.writer-0.example", "[other.example]", "other-name",
	} {
		if err := hosts.Check(foreign); err == nil || !strings.Contains(err.Error(), "--allow-host") {
			t.Errorf("%q: %v", foreign, err)
		}
	}
	cfg.Dotless = true
	hosts = NewHosts(cfg, slog.New(slog.DiscardHandler))
	if hosts.Check("other-name:8420") != nil || hosts.Check("other.example") == nil {
		t.Error("Dotless must admit exactly the names without a dot")
	}
}

func FuzzHosts(f *testing.F) {
	f.Add("localhost", "8420")
	f.Add("127.0.0.1", "")
	hosts := NewHosts(HostConfig{Dotless: true}, slog.New(slog.DiscardHandler))
	f.Fuzz(func(t *testing.T, label, port string) {
		_ = hosts.Check(label + port) // it must not panic
		site := label + ".other.example"
		if CheckHostName(site) == nil && !isAddress(site) && hosts.Check(site+":"+port) == nil {
			t.Errorf("%q with the port %q is accepted", site, port)
		}
	})
}
