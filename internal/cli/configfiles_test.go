package cli

import (
	"os"
	"strings"
	"testing"
)

func TestConfigCheckLoadsFiles(t *testing.T) {
	t.Parallel()
	keys, m := newKeyring(t, "a admin"), newMutual(t)
	ca, err := os.ReadFile(m.ca.File)
	stopOnError(t, err)
	keys.put(t, "ca", "\ufeff"+strings.ReplaceAll(string(ca), "\n", "\r"))
	keys.put(t, "cut", "# first\n-----BEGIN CERTIFICATE-----\nAAA\n"+string(ca))
	keys.put(t, "bad", "# comment\r"+keys.tokens["a"]+"\r\nb read hush\n")
	const store, database = "standard=minio://127.0.0.1:1/bucket?ca=", "postgres://u:hush@127.0.0.1:1/db?sslmode=verify-full&sslpassword=hush&sslrootcert="
	check, bad := []string{"config", "up", "--check", "--"}, keys.from("bad")
	cli(t, "", with(with(check, m.serverFlags...), "--token-file", keys.file, "--ca", keys.from("ca"), "--store", store+keys.from("ca"), "--catalog", database+m.ca.File)...).want(t, exitOK)

	broken := []string{
		"--token-file", bad, "--token-from", keys.tokens["a"], "--tls-cert", m.cert, "--tls-key", m.myKey, "--tls-client-ca", keys.from("cut"),
		"--ca", bad, "--client-cert", m.myCert, "--client-key", "-----BEGIN hush", "--store", store + bad, "--catalog", database + bad + "&passfile=" + keys.from("none"),
	}
	got := cli(t, "", with(check, broken...)...)
	got.want(t, exitUsage, bad+": line 2", bad+": line 3", "--token-from", m.myKey, "cut: line 2", "--ca ", "--client-key", "--store", "sslrootcert="+bad, "passfile")
	if t.Log(got.err); strings.Contains(got.err, "hush") || strings.Contains(got.err, keys.tokens["a"]) {
		t.Error("a secret is shown")
	}
	cli(t, "", "config", "up", "--", "--token-file", bad).want(t, exitOK)
	cli(t, "", "config", "topics", "import", "--check", "--", "--from", keys.from("none")).want(t, exitUsage, "--from")
	keys.put(t, "yaml", "token-file: "+bad)
	if got := cli(t, "", "config", "--check", "--config", keys.from("yaml")); strings.Count(got.err, "line 2") != 1 {
		t.Errorf("a shared file should be reported once: %+v", got)
	}
	keys.put(t, "pair", "tls-cert: "+m.cert+"\ntls-key: "+keys.from("none"))
	cli(t, "", "config", "--check", "--config", keys.from("pair")).want(t, exitUsage, keys.from("pair")+":2")
}

func TestTokenFileLineEnds(t *testing.T) {
	t.Parallel()
	keys := newKeyring(t, "a read", "b view", "c read", "d view")
	keys.put(t, "tokens", "\ufeff"+keys.lines[0]+"\r"+keys.lines[1]+"\r\n# comment\r"+keys.lines[2]+"\n"+keys.lines[3]+"\r")
	up := startUp(t, t.TempDir(), "--token-file", keys.file)
	for name := range keys.tokens {
		cli(t, "", "streams", "--server", up.url, "--token-from", keys.from(name)).want(t, exitOK)
	}
	cli(t, keys.tokens["a"]+"\rmore\r", "token", "hash", "a", "--scopes", "read").want(t, exitOK, keys.lines[0])
	cli(t, " "+keys.tokens["a"]+" \t\n", "token", "hash", "a", "--scopes", "read").want(t, exitOK, keys.lines[0])
}
