package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/strandline/strandline/internal/harness/oidctest"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/harness/tlstest"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

func TestKafkaLoginFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string][]string{
		"--kafka-client-ca ca.pem":                      {"needs --kafka:", "needs --token-file", "needs --tls-cert"},
		"--kafka-principal-rules RULE:":                 {"needs --kafka-client-ca", "--kafka-principal-rules:"},
		"--kafka-oidc-issuer https://localhost":         {"needs --kafka:", "needs --token-file", "needs --kafka-oidc-audience"},
		"--kafka-oidc-issuer x --kafka-oidc-audience a": {"not a URL"},
		"--kafka-oidc-audience a":                       {"needs --kafka-oidc-issuer"},
		"--kafka-oidc-claim azp":                        {"needs --kafka-oidc-issuer"},
	} {
		cli(t, "", strings.Fields("config up --check -- "+flags)...).want(t, exitUsage, want...)
	}
}

// loginServer is a writer with TLS, on which only alice and the superuser may create ACLs.
type loginServer struct {
	*running
	t         *testing.T
	address   string
	mutual    *mutual
	superuser sasl.Mechanism
}

func startLoginServer(t *testing.T, flags ...string) *loginServer {
	keys, m := newKeyring(t, "root append,read,admin"), newMutual(t)
	s := &loginServer{t: t, address: testport.Address(t), mutual: m, superuser: saslplain.Auth{User: "any", Pass: keys.tokens["root"]}.AsMechanism()}
	s.running = startUp(t, t.TempDir(), with(flags, "--kafka", s.address, "--token-file", keys.file,
		"--tls-cert", m.cert, "--tls-key", m.key, "--kafka-principal-rules", "RULE:^CN=(.*)$/$1/L")...)
	return s
}

// admits reports whether a client can create alice's ACL. It has a certificate for her if signer is set.
func (s *loginServer) admits(signer *tlstest.Authority, mechanisms ...sasl.Mechanism) bool {
	files := tlsfiles.Client{CA: s.mutual.ca.File}
	if signer != nil {
		files.Cert, files.Key = signer.Issue(s.t, s.t.TempDir(), "Alice", time.Hour)
	}
	config, err := files.TLS()
	stopOnError(s.t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.DialTLSConfig(config), kgo.SASL(mechanisms...))
	stopOnError(s.t, err)
	defer client.Close()
	req := &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationAlter, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
	resp, err := req.RequestWith(s.t.Context(), client.SeedBrokers()[0])
	return err == nil && resp.Results[0].ErrorCode == 0
}

func (s *loginServer) want(admitted bool, signer *tlstest.Authority, mechanisms ...sasl.Mechanism) {
	s.t.Helper()
	if s.admits(signer, mechanisms...) != admitted {
		s.t.Errorf("admitted is %t, want %t\n%s", !admitted, admitted, s.errs)
	}
}

func writeAuthorities(t *testing.T, path string, authorities ...*tlstest.Authority) string {
	var bundle []byte
	for _, a := range authorities {
		text, err := os.ReadFile(a.File)
		stopOnError(t, err)
		bundle = append(bundle, text...)
	}
	stopOnError(t, os.WriteFile(path+".new", bundle, 0o600))
	stopOnError(t, os.Rename(path+".new", path))
	return path
}

func TestKafkaLoginMechanismsShareAListener(t *testing.T) {
	t.Parallel()
	old, next, issuer := tlstest.NewAuthority(t, "old"), tlstest.NewAuthority(t, "next"), oidctest.Start(t)
	ca := writeAuthorities(t, filepath.Join(t.TempDir(), "ca.pem"), old)
	s := startLoginServer(t, "--kafka-client-ca", ca, "--kafka-oidc-issuer", issuer.URL, "--kafka-oidc-audience", "other,"+oidctest.Audience)
	const secret = "typed=in-the-wrong-field"
	s.want(false, old, saslplain.Auth{User: secret, Pass: secret}.AsMechanism())
	s.want(false, old, scram.Auth{User: secret, Pass: secret}.AsSha256Mechanism())
	s.want(false, old, oauth.Auth{Token: secret}.AsMechanism())
	if log := s.errs.String(); strings.Contains(log, "wrong-field") || !strings.Contains(log, "OAUTHBEARER login") {
		t.Errorf("the log should have the failures, without the secret:\n%s", log)
	}
	s.want(true, nil, s.superuser)
	s.want(true, old)
	s.want(false, nil)
	s.want(false, next)
	s.want(true, nil, oauth.Auth{Token: issuer.Token("alice", time.Hour)}.AsMechanism())
	s.want(false, old, oauth.Auth{Token: issuer.Token("bob", time.Hour)}.AsMechanism())
	writeAuthorities(t, ca, next)
	eventually(t, "the new CA", func() bool { return s.admits(next) })
	s.want(false, old)
}

func TestKafkaLoginWithBothClientCAs(t *testing.T) {
	t.Parallel()
	onlyTLS, onlyKafka, both := tlstest.NewAuthority(t, "TLS"), tlstest.NewAuthority(t, "Kafka"), tlstest.NewAuthority(t, "both")
	s := startLoginServer(t,
		"--tls-client-ca", writeAuthorities(t, filepath.Join(t.TempDir(), "ca.pem"), onlyTLS, both),
		"--kafka-client-ca", writeAuthorities(t, filepath.Join(t.TempDir(), "ca.pem"), onlyKafka, both))
	s.want(true, onlyTLS, s.superuser)
	s.want(true, both)
	s.want(false, onlyTLS)
	s.want(false, onlyKafka)
	s.want(false, onlyKafka, s.superuser)
	s.want(false, nil, s.superuser)
}
