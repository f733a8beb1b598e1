package notify

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/bounded"
)

func (e Endpoint) tls(dir credentials) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	switch {
	case e.CA != "" && e.ServerCert != "":
		return nil, errors.New("ca has no effect with server_cert: remove one of them")
	case e.CA != "":
		roots, err := bounded.ReadFile(e.CA)
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("ca: %w", cmp.Or(err, fmt.Errorf("%s contains no PEM certificate", e.CA)))
		}
	case e.ServerCert != "":
		pinned, err := readPins(e.ServerCert)
		if err != nil {
			return nil, fmt.Errorf("server_cert: %w", err)
		}
		config.InsecureSkipVerify = true
		config.VerifyConnection = pinned.verify
	}

	pair, err := dir.read("client_cert", e.ClientCert)
	if pair == "" {
		return config, err
	}
	own, err := tls.X509KeyPair([]byte(pair), []byte(pair))
	if err != nil {
		return nil, fmt.Errorf("client_cert: %w", err)
	}
	config.Certificates = []tls.Certificate{own}
	return config, nil
}

// pins are the certificates that a receiver may present, in DER. Their names, issuers and dates are not checked.
type pins [][]byte

func readPins(path string) (pins, error) {
	data, err := bounded.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var found pins
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			found = append(found, block.Bytes)
		}
	}
	if found == nil {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return found, nil
}

// verify checks that the server's certificate is one of the pinned certificates. It ignores the rest of the server's
// chain, because the TLS handshake only proves that the server has the key of the first certificate.
func (p pins) verify(state tls.ConnectionState) error {
	if !slices.ContainsFunc(p, func(pin []byte) bool { return bytes.Equal(pin, state.PeerCertificates[0].Raw) }) {
		return errors.New("the receiver's certificate is not in server_cert: if it was replaced, add the new one to that file")
	}
	return nil
}

// certificateAdvice explains a TLS error that the "ca" or "server_cert" setting can fix. It returns "" for other
// errors.
func certificateAdvice(err error) string {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "the receiver's certificate is not trusted: set ca to the file of its CA certificate"
	case errors.As(err, new(x509.HostnameError)):
		return "the receiver's certificate does not name the host in the URL: correct the URL or the certificate, or set " +
			"server_cert to a copy of that certificate"
	}
	return ""
}
