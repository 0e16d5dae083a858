package kafkaclient

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

const (
	withOAuth   = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n"
	oauthModule = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
	kafkaOAuth  = oauthModule + `clientId='me' clientSecret='SECRET' scope='kafka' extension_pool='1' ssl.truststore.location="$CA";
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=$URL
`
	strimziOAuth = oauthModule + `oauth.client.id="me" oauth.client.secret="SECRET" oauth.scope="kafka" \
  oauth.sasl.extension.pool="1" oauth.token.endpoint.uri="$URL" oauth.ssl.truststore.location="$CA" ;
sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler`
	librdkafkaOAuth = `sasl.oauthbearer.method=OIDC
sasl.oauthbearer.client.id=me
sasl.oauthbearer.client.secret=SECRET
sasl.oauthbearer.scope=kafka
sasl.oauthbearer.extensions=pool=1
sasl.oauthbearer.token.endpoint.url=$URL
https.ca.location=$CA
`
)

// oauthLogin starts an endpoint that numbers its tokens, and returns a function that makes the first SASL message.
func oauthLogin(t *testing.T, text string, status, lifetime int) func() (string, error) {
	var issued atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		if id, secret, _ := r.BasicAuth(); id != "me" || secret != "SECRET" || r.FormValue("scope") != "kafka" {
			fmt.Fprint(w, `{"error":"invalid_client","error_description":"SECRET"}`)
			return
		}
		fmt.Fprintf(w, `{"access_token":"t%d","expires_in":%d}`, issued.Add(1), lifetime)
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	c, err := connectionOf(withOAuth + strings.NewReplacer("$URL", server.URL+"?SECRET", "$CA", writeFile(t, string(server.Certificate().Raw))).Replace(text))
	return func() (string, error) {
		if err != nil {
			return "", err
		}
		_, first, err := c.SASL.Authenticate(t.Context(), "")
		return string(first), err
	}
}

func TestOAuthReusesAndRenewsTokens(t *testing.T) {
	for _, text := range []string{kafkaOAuth, strimziOAuth, librdkafkaOAuth} {
		for lifetime, tokens := range map[int][]string{3600: {"t1", "t1"}, -1: {"t1", "t2"}} {
			login := oauthLogin(t, text, http.StatusOK, lifetime)
			for _, token := range tokens {
				if got, err := login(); got != "n,,\x01auth=Bearer "+token+"\x01pool=1\x01\x01" {
					t.Errorf("%s: sent %q (%v), want %s", text, got, err, token)
				}
			}
		}
	}
}

func TestOAuthErrors(t *testing.T) {
	for _, k := range []struct {
		text   string
		status int
		want   string
	}{
		{kafkaOAuth, http.StatusUnauthorized, "invalid_client"},
		{kafkaOAuth, http.StatusServiceUnavailable, "503"},
		{librdkafkaOAuth + "https.ca.location=testdata/ca.crt", http.StatusOK, "unknown authority"},
		{kafkaOAuth + "sasl.login.callback.handler.class=Mine", http.StatusOK, "handler.class"},
		{kafkaOAuth + "sasl.oauthbearer.token.endpoint.url=SECRET", http.StatusOK, "endpoint.url"},
		{oauthModule + `oauth.refresh.token="SECRET";`, http.StatusOK, "oauth.refresh.token"},
	} {
		_, err := oauthLogin(t, k.text, k.status, 60)()
		wantError(t, err, k.want)
		if Temporary(err) != (k.status == http.StatusServiceUnavailable) {
			t.Errorf("Temporary(%v) is %t", err, Temporary(err))
		}
	}
}
