package kafkaclient

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	// With TLS 1.2, the client's handshake fails if the server refuses it.
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	der, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	must(t, err)
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	file := filepath.Join(t.TempDir(), "store.pem")
	must(t, os.WriteFile(file, []byte(key+certificate), 0o600))

	inline := func(name, text string) string {
		return "\nssl." + name + "=" + strings.ReplaceAll(strings.TrimSpace(text), "\n", " \\\n")
	}
	trust, identity, anyHost := inline("truststore.location", file), inline("keystore.location", file), inline("endpoint.identification.algorithm", "")
	for name, k := range map[string]struct {
		settings, host string
		ok             bool
	}{
		"files":               {trust + identity, "", true},
		"inline":              {inline("truststore.certificates", certificate) + inline("keystore.key", key) + inline("keystore.certificate.chain", certificate), "", true},
		"no key":              {trust, "", false},
		"wrong host":          {trust + identity, "other.invalid", false},
		"any host":            {trust + identity + anyHost, "other.invalid", true},
		"any host, untrusted": {identity + anyHost, "", false},
		"listed suite":        {trust + identity + inline("cipher.suites", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"), "", true},
		"other suite":         {trust + identity + inline("cipher.suites", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"), "", false},
		"no verification":     {identity + "\nenable.ssl.certificate.verification=false", "", true},
		"only TLS 1.3":        {trust + identity + inline("enabled.protocols", "TLSv1.3"), "", false},
	} {
		c, err := connectionOf("security.protocol=SSL\nssl.truststore.type=PEM\nssl.keystore.type=PEM" + k.settings)
		must(t, err)
		c.TLS.ServerName = k.host
		conn, err := c.dialer(time.Minute)(t.Context(), "tcp", server.Listener.Addr().String())
		if err == nil {
			must(t, conn.Close())
		}
		if (err == nil) != k.ok {
			t.Errorf("%s: the handshake returned %v", name, err)
		}
	}
}
