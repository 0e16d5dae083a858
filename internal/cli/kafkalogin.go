package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/login/certname"
	"github.com/strandline/strandline/internal/kafka/login/oauth"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

const defaultOIDCClaim = "sub"

// kafkaLoginFlags let Kafka clients authenticate with certificates and OAuth. SCRAM needs no flag.
type kafkaLoginFlags struct {
	principalRules string
	keepSessions   bool
	oidc           oauth.Config
}

// register stores the CA with the other TLS files, which are reloaded as a set.
func (k *kafkaLoginFlags) register(f *pflag.FlagSet, files *tlsfiles.Config) {
	f.StringVar(&files.KafkaClientCA, "kafka-client-ca", "", "let Kafka clients log in with a certificate signed by a CA in this PEM file; reloaded on change")
	f.StringVar(&k.principalRules, "kafka-principal-rules", "", "rules that map a certificate's subject to a user, as in Kafka's ssl.principal.mapping.rules (default: the whole subject)")
	f.StringVar(&k.oidc.Issuer, "kafka-oidc-issuer", "", "let Kafka clients log in with OAUTHBEARER tokens from the OpenID Connect issuer at this URL")
	f.StringSliceVar(&k.oidc.Audience, "kafka-oidc-audience", nil, "accepted audiences of OAUTHBEARER tokens, separated by commas; required with --kafka-oidc-issuer")
	f.StringVar(&k.oidc.Claim, "kafka-oidc-claim", defaultOIDCClaim, "claim of an OAUTHBEARER token that names the user")
	f.StringSliceVar(&k.oidc.AudienceClaims, "kafka-oidc-audience-claim", nil, "claims of an OAUTHBEARER token that may hold the audience, separated by commas (default: aud)")
	f.StringVar(&k.oidc.Keys, "kafka-oidc-keys", "", "URL or file of the issuer's JSON Web Key Set; reloaded every minute (default: found by discovery)")
	f.StringVar(&k.oidc.TokenFile, "kafka-oidc-keys-token-from", "", "file with a bearer token for the URL in --kafka-oidc-keys; read for each request")
	f.StringVar(&k.oidc.CAFile, "kafka-oidc-ca", "", "PEM file with the CAs of the issuer and of its keys' URL; read for each request (default: the system's CAs)")
	f.BoolVar(&k.keepSessions, "kafka-keep-sessions", false, "leave a Kafka user's connections open when its password is replaced; deleting the credential still closes them")
}

// validate reports every fault at once. It does not contact the issuer.
func (k *kafkaLoginFlags) validate(listening bool, access *accessFlags) error {
	type flag struct {
		name string
		set  bool
	}
	var errs []error
	needs := func(f flag, others ...flag) {
		for _, other := range others {
			if f.set && !other.set {
				errs = append(errs, fmt.Errorf("%s needs %s: set both, or remove %[1]s", f.name, other.name))
			}
		}
	}
	listener, tokens := flag{"--kafka", listening}, flag{"--token-file", access.tokens != ""}
	ca := flag{"--kafka-client-ca", access.tls.KafkaClientCA != ""}
	issuer, audience := flag{"--kafka-oidc-issuer", k.oidc.Issuer != ""}, flag{"--kafka-oidc-audience", len(k.oidc.Audience) > 0}
	needs(ca, listener, tokens, flag{"--tls-cert", access.tls.Cert != ""})
	needs(flag{"--kafka-principal-rules", k.principalRules != ""}, ca)
	needs(issuer, listener, tokens, audience)
	needs(audience, issuer)
	needs(flag{"--kafka-oidc-claim", k.oidc.Claim != "" && k.oidc.Claim != defaultOIDCClaim}, issuer)
	needs(flag{"--kafka-oidc-audience-claim", len(k.oidc.AudienceClaims) > 0}, issuer)
	needs(flag{"--kafka-oidc-keys", k.oidc.Keys != ""}, issuer)
	needs(flag{"--kafka-oidc-keys-token-from", k.oidc.TokenFile != ""}, issuer)
	needs(flag{"--kafka-oidc-ca", k.oidc.CAFile != ""}, issuer)
	needs(flag{"--kafka-keep-sessions", k.keepSessions}, listener, tokens)
	if issuer.set && audience.set {
		_, err := k.newVerifier(nil)
		errs = append(errs, err)
	}
	_, err := k.parseRules()
	return errors.Join(append(errs, err)...)
}

func (k *kafkaLoginFlags) parseRules() (certname.Rules, error) {
	rules, err := certname.Parse(k.principalRules)
	if err != nil {
		return rules, fmt.Errorf("--kafka-principal-rules: %w", err)
	}
	return rules, nil
}

func (k *kafkaLoginFlags) newVerifier(log *slog.Logger) (*oauth.Verifier, error) {
	cfg := k.oidc
	cfg.Logger = log
	return oauth.New(cfg)
}

func (s *service) enableCertificateLogins(o *kafka.Options) error {
	if s.flags.listen.access.tls.KafkaClientCA == "" {
		return nil
	}
	rules, err := s.flags.kafka.login.parseRules()
	if err != nil {
		return err
	}
	files := s.around.access.tls
	o.CertificateName = func(chain []*x509.Certificate) (string, error) {
		if err := files.VerifyKafkaClient(chain); err != nil {
			return "", fmt.Errorf("%w; use SASL, or a certificate from a CA in --kafka-client-ca", err)
		}
		return rules.Name(chain[0])
	}
	return nil
}

func (s *service) enableOAuthLogins(o *kafka.Options) error {
	if s.flags.kafka.login.oidc.Issuer == "" {
		return nil
	}
	if err := s.flags.kafka.login.oidc.CheckFiles(); err != nil {
		return err
	}
	verifier, err := s.flags.kafka.login.newVerifier(s.log)
	if err != nil {
		return err
	}
	o.Issuer = verifier
	s.around.parts = append(s.around.parts, func(ctx context.Context) error {
		verifier.Run(ctx)
		return nil
	})
	return nil
}
