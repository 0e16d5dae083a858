package kafkaclient

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	withTLS        = "security.protocol=SSL\n"
	storePasswords = "\nssl.keystore.password=store-SECRET\nssl.truststore.password=store-SECRET\n"
	keyPassword    = "\nssl.key.password=key-SECRET\n"
	pemTrust       = "\nssl.ca.location=testdata/ca.crt\n"
	pemChain       = "\nssl.certificate.location=testdata/client.crt\n"
	pemIdentity    = pemChain + "ssl.key.location=testdata/client.key\n"
)

func fixture(t *testing.T, name string) []byte {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return data
}

// mutualTLS starts a server that requires the client's whole chain, and returns its port.
func mutualTLS(t *testing.T) string {
	pair, err := tls.X509KeyPair(fixture(t, "localhost.crt"), fixture(t, "localhost.key"))
	must(t, err)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
		MaxVersion: tls.VersionTLS12, Time: fixtureTime,
	}
	server.TLS.ClientCAs.AppendCertsFromPEM(fixture(t, "ca.crt"))
	server.StartTLS()
	t.Cleanup(server.Close)
	return portOf(server)
}

func portOf(server *httptest.Server) string { return server.URL[strings.LastIndex(server.URL, ":"):] }

// fixtureTime is within the validity of the test certificates, whenever they were generated.
func fixtureTime() time.Time { return time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC) }

func TestStores(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "0123abcd.0"), fixture(t, "ca.crt"), 0o600))
	cases := []string{
		pemIdentity + "ssl.ca.location=" + dir,
		pemIdentity + "ssl.truststore.location=testdata/trust.jks",
		pemTrust + "ssl.keystore.location=testdata/empty-password.p12",
		pemTrust + "ssl.keystore.location=testdata/openssl.p12" + storePasswords,
	}
	for _, name := range []string{"ca.crt", "trust.jks", "trust.p12", "openssl-trust.p12", "several.jks", "several.p12"} {
		cases = append(cases, pemIdentity+"ssl.truststore.type=jks\nssl.truststore.location=testdata/"+name+storePasswords)
	}
	for _, name := range []string{"legacy.p12", "unencrypted.p12", "several.jks", "several.p12"} {
		cases = append(cases, pemTrust+"ssl.keystore.location=testdata/"+name+storePasswords+keyPassword)
	}
	for _, name := range []string{"aes.key", "des3.key", "java.key"} {
		file, inline := "ssl.key.location=testdata/"+name, "ssl.keystore.key="+strings.ReplaceAll(string(fixture(t, name)), "\n", " \\\n")
		cases = append(cases, pemTrust+pemChain+file+keyPassword, pemTrust+pemChain+inline+keyPassword)
		for _, wrong := range []string{"", "\nssl.key.password=SECRET"} {
			_, err := connectionOf(withTLS + pemChain + file + wrong)
			wantError(t, err, "ssl.key.location", "ssl.key.password")
		}
	}
	address := "localhost" + mutualTLS(t)
	for i, text := range cases {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Log(text)
			c, err := connectionOf(withTLS + text)
			must(t, err)
			c.TLS.Time = fixtureTime
			conn, err := c.dialer(time.Minute)(t.Context(), "tcp", address)
			must(t, err)
			must(t, conn.Close())
			c.TLS.ServerName = "other.invalid"
			_, err = c.dialer(time.Minute)(t.Context(), "tcp", address)
			wantError(t, err, "other.invalid")
		})
	}
}

func TestRefusedStores(t *testing.T) {
	for text, want := range map[string]string{
		"ssl.truststore.location=testdata/trust.p12":                                   "ssl.truststore.password",
		"ssl.truststore.location=testdata/trust.jks\nssl.truststore.password=SECRET":   "ssl.truststore.password",
		"ssl.keystore.location=testdata/unencrypted.p12\nssl.keystore.password=SECRET": "ssl.keystore.password",
		"ssl.keystore.location=testdata/several.jks" + storePasswords:                  "ssl.key.password",
		"ssl.keystore.location=testdata/trust.p12" + storePasswords:                    "no private key",
		"ssl.key.location=testdata/localhost.key" + pemChain:                           "matching certificate",
		"ssl.truststore.location=testdata/trust.jks" + pemTrust:                        "remove one",
		"ssl.key.location=testdata/traditional.key" + pemChain + keyPassword:           "openssl pkcs8",
		"ssl.keystore.type=PKCS11":                                                     "ssl.keystore.type",
		"ssl.crl.location=SECRET":                                                      "ssl.crl.location",
		pemChain:                                                                       "no private key",
	} {
		_, err := connectionOf(withTLS + text)
		wantError(t, err, want)
	}
}

func FuzzStore(f *testing.F) {
	for _, name := range []string{"several.jks", "unencrypted.p12", "client.crt", "traditional.key"} {
		data, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := parseStore(data, "")
		if err == nil {
			_, err = s.keyPairs("key-SECRET", "")
		}
		if err != nil {
			wantError(t, err)
		}
	})
}
