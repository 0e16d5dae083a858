package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/tlstest"
)

func TestInvalidFilesStillRemoveAnAuthority(t *testing.T) {
	const corrupt = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	servers, removed, kept := tlstest.NewAuthority(t, "servers"), tlstest.NewAuthority(t, "removed"), tlstest.NewAuthority(t, "kept")
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for name, c := range map[string]struct {
		bundle    string
		breakKey  bool
		keptWorks bool
	}{
		"an empty bundle":       {},
		"a corrupt certificate": {bundle: corrupt + read(kept.File), keptWorks: true},
		"a cut certificate":     {bundle: read(kept.File) + corrupt[:30], keptWorks: true},
		"a broken server key":   {bundle: read(kept.File), breakKey: true, keptWorks: true},
	} {
		t.Run(name, func(t *testing.T) {
			write := func(name, text string) {
				if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cert, key := servers.Issue(t, t.TempDir(), "server", 30*day)
			bundle := filepath.Join(t.TempDir(), "clients.pem")
			write(bundle, read(removed.File)+read(kept.File))
			s, _ := open(t, Config{Cert: cert, Key: key, ClientCA: bundle, KafkaClientCA: bundle})
			if err := s.Close(); err != nil { // the test reloads
				t.Fatal(err)
			}
			write(bundle, c.bundle)
			if c.breakKey {
				write(key, "half a key")
			}
			s.reload()
			for by, want := range map[*tlstest.Authority]bool{removed: false, kept: c.keptWorks} {
				cert, key := by.Issue(t, t.TempDir(), "client", day)
				if _, err := shake(t, s.HTTP(), caller(t, Client{CA: servers.File, Cert: cert, Key: key})); (err == nil) != want {
					t.Errorf("handshake: %v, want success %v", err, want)
				}
				pair, err := tls.LoadX509KeyPair(cert, key)
				if err != nil {
					t.Fatal(err)
				}
				if err := s.VerifyKafkaClient([]*x509.Certificate{pair.Leaf}); (err == nil) != want {
					t.Errorf("Kafka login: %v, want success %v", err, want)
				}
			}
			if s.Failures() != 1 {
				t.Errorf("counted %d failures, want 1", s.Failures())
			}
		})
	}
}

type socket struct{ closed bool }

func (s *socket) Close() error {
	s.closed = true
	return nil
}

func TestRemovingAnAuthorityClosesItsConnections(t *testing.T) {
	servers, removed, kept := tlstest.NewAuthority(t, "servers"), tlstest.NewAuthority(t, "removed"), tlstest.NewAuthority(t, "kept")
	chainOf := func(by *tlstest.Authority) []*x509.Certificate {
		pair, err := tls.LoadX509KeyPair(by.Issue(t, t.TempDir(), "client", day))
		if err != nil {
			t.Fatal(err)
		}
		return []*x509.Certificate{pair.Leaf}
	}
	bundle := filepath.Join(t.TempDir(), "clients.pem")
	trust := func(list ...*tlstest.Authority) {
		var text []byte
		for _, a := range list {
			one, err := os.ReadFile(a.File)
			if err != nil {
				t.Fatal(err)
			}
			text = append(text, one...)
		}
		if err := os.WriteFile(bundle, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, cfg := range []Config{{ClientCA: bundle}, {KafkaClientCA: bundle}} {
		trust(removed, kept)
		cfg.Cert, cfg.Key = servers.Issue(t, t.TempDir(), "server", 30*day)
		s, _ := open(t, cfg)
		if err := s.Close(); err != nil { // the test reloads
			t.Fatal(err)
		}
		var ofRemoved, ofKept, ended socket
		s.Track(&ofRemoved, chainOf(removed))
		s.Track(&ofKept, chainOf(kept))
		s.Track(&ended, chainOf(removed))
		s.Untrack(&ended)
		trust(kept)
		s.reload()
		if !ofRemoved.closed || ofKept.closed || ended.closed {
			t.Errorf("%+v: closed the removed authority's %v, the other's %v, an untracked one %v", cfg, ofRemoved, ofKept, ended)
		}
	}
}
