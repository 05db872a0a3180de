package cluster

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/tikv/client-go/v2/config"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// secureFlag is the variable that makes clusters encrypt connections and disks and control access,
// and clients use TLS.
const secureFlag = "RUTILE_TEST_TLS"

// secure makes an authority and certificates for nodes and clients, has clients use theirs, and
// returns the nodes' flags.
func secure(dir string) ([]string, error) {
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	authorityKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	issue := func(name string, template *x509.Certificate, key *ecdsa.PrivateKey) error {
		der, err := x509.CreateCertificate(rand.Reader, template, authority, &key.PublicKey, authorityKey)
		if err != nil {
			return err
		}
		keyDER, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return err
		}
		certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		if err := os.WriteFile(filepath.Join(dir, name+".pem"), certificate, 0o600); err != nil {
			return err
		}
		keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
		return os.WriteFile(filepath.Join(dir, name+".key"), keyPEM, 0o600)
	}
	if err := issue("ca", authority, authorityKey); err != nil {
		return nil, err
	}
	for i, name := range []string{"node", "client"} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		template := &x509.Certificate{
			SerialNumber: big.NewInt(int64(2 + i)), Subject: pkix.Name{CommonName: name},
			NotBefore: authority.NotBefore, NotAfter: authority.NotAfter,
			IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"},
		}
		if err := issue(name, template, key); err != nil {
			return nil, err
		}
	}
	path := func(name string) string { return filepath.Join(dir, name) }
	config.UpdateGlobal(func(conf *config.Config) {
		conf.Security = config.NewSecurity(path("ca.pem"), path("client.pem"), path("client.key"), nil)
	})
	for _, name := range []string{"secret", "disk.key"} {
		secret := make([]byte, 32)
		rand.Read(secret)
		if err := os.WriteFile(path(name), fmt.Appendf(nil, "%x\n", secret), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{"--tls-ca", path("ca.pem"), "--tls-cert", path("node.pem"), "--tls-key", path("node.key"),
		"--access-control", "on", "--secret-file", path("secret"), "--encryption-key-file", path("disk.key")}, nil
}

// IsSecure tells whether clients are the user `client`, with the role `all`.
func (c *Cluster) IsSecure() bool { return os.Getenv(secureFlag) != "" }

// credentials are the variables with which commands may do everything.
func (c *Cluster) credentials() []string {
	if !c.IsSecure() {
		return nil
	}
	return []string{"RUTILE_TLS_CA=" + c.dir + "/ca.pem", "RUTILE_TLS_CERT=" + c.dir + "/node.pem",
		"RUTILE_TLS_KEY=" + c.dir + "/node.key", "RUTILE_TOKEN_FILE=" + c.dir + "/secret"}
}

func (c *Cluster) admitClients(ctx context.Context) error {
	for _, words := range [][]string{{"add-user", "client"}, {"grant", "all", "admin"}, {"assign", "client", "all"}} {
		if output, err := c.Run(ctx, append([]string{"access"}, words...)...); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
	}
	return nil
}

// transport is how connections to the cluster are made.
func transport() (credentials.TransportCredentials, error) {
	security := config.GetGlobalConfig().Security
	if security.ClusterSSLCA == "" {
		return insecure.NewCredentials(), nil
	}
	tls, err := security.ToTLSConfig()
	if err != nil {
		return nil, err
	}
	return credentials.NewTLS(tls), nil
}
