package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/protocol/kafka"
	"github.com/strandline/strandline/internal/protocol/tlsfiles"
	"github.com/strandline/strandline/internal/service/login/certname"
	"github.com/strandline/strandline/internal/service/login/oauth"
)

const defaultOIDCClaim = "sub"

// kafkaLoginFlags let Kafka clients authenticate with certificates and OAuth. SCRAM needs no flag.
type kafkaLoginFlags struct {
	principalRules string
	oidc           oauth.Config
}

// register stores the CA with the other TLS files, which are reloaded as a set.
func (k *kafkaLoginFlags) register(f *pflag.FlagSet, files *tlsfiles.Config) {
	f.StringVar(&files.KafkaClientCA, "kafka-client-ca", "", "let Kafka clients log in with a certificate signed by a CA in this PEM file; reloaded on change")
	f.StringVar(&k.principalRules, "kafka-principal-rules", "", "rules that map a certificate's subject to a user, as in Kafka's ssl.principal.mapping.rules (default: the whole subject)")
	f.StringVar(&k.oidc.Issuer, "kafka-oidc-issuer", "", "let Kafka clients log in with OAUTHBEARER tokens from the OpenID Connect issuer at this URL")
	f.StringSliceVar(&k.oidc.Audience, "kafka-oidc-audience", nil, "accepted audiences of OAUTHBEARER tokens, separated by commas; required with --kafka-oidc-issuer")
	f.StringVar(&k.oidc.Claim, "kafka-oidc-claim", defaultOIDCClaim, "claim of an OAUTHBEARER token that names the user")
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
	verifier, err := oauth.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("--kafka-oidc-issuer, --kafka-oidc-audience: %w", err)
	}
	return verifier, nil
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
