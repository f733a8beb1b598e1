package policyfile

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// ssh2Key matches a public key in the format of RFC 4716, as PuTTY saves it. It captures the base64 after the headers.
var ssh2Key = text.LazyRegexp(`BEGIN SSH2 PUBLIC KEY -+\n(?:.*:(?:.*\\\n)*.*\n)*([^-]*)-+ END`)

// openSSHKey matches a line that has a key in OpenSSH format, whether or not a policy can use it.
var openSSHKey = text.LazyRegexp(`\S\s+AAAA\S{40}`)

// PublicKey is a key with its comment, which helps users tell their keys apart.
type PublicKey struct {
	Key     statement.Key
	Comment string
}

// ReadKeys reads a file of public keys in OpenSSH, SSH2 or PEM format. It calls skip for each line
// that a policy cannot use. If no line is usable, it returns an error instead.
func ReadKeys(data []byte, skip func(error)) ([]PublicKey, error) {
	text := string(text.Decode(data))
	if strings.Contains(text, "PRIVATE KEY") || strings.Contains(text, "PuTTY-User-Key-File") {
		return nil, errors.New("this is a private key and must stay secret: use its public key instead")
	}
	converted, err := otherFormats(text)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.ReplaceAll(text, "\r", "\n"), "\n")
	if len(converted) > 0 { // keep only the OpenSSH lines between the blocks
		lines = append(converted, slices.DeleteFunc(lines, func(line string) bool { return !openSSHKey().MatchString(line) })...)
	}

	var keys []PublicKey
	var unusable []error
	for i, line := range lines {
		line = strings.Join(strings.Fields(line), " ")
		if line == "" || line[0] == '#' {
			continue
		}
		if key, err := parseKey(line); err != nil {
			unusable = append(unusable, fmt.Errorf("%w (line %d)", err, i+1))
		} else {
			keys = append(keys, PublicKey{key, commentOf(line)})
		}
	}

	if len(keys) == 0 {
		return nil, cmp.Or(append(unusable, errors.New("no public key found"))...)
	}
	for _, err := range unusable {
		skip(err)
	}
	return keys, nil
}

// commentOf returns the printable words after a line's key.
func commentOf(line string) string {
	unprintable := func(c rune) bool { return !unicode.IsPrint(c) || c == utf8.RuneError }
	return strings.Join(strings.FieldsFunc(strings.Join(strings.Fields(line)[2:], " "), unprintable), " ")
}

// otherFormats returns the keys in SSH2 or PEM format that a text contains, as OpenSSH lines.
func otherFormats(text string) (lines []string, _ error) {
	for _, found := range ssh2Key().FindAllStringSubmatch(text, -1) {
		blob, err := base64.StdEncoding.DecodeString(found[1])
		if err != nil {
			return nil, errors.New("a key in SSH2 format is damaged")
		}
		key, err := ssh.ParsePublicKey(blob)
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(ssh.MarshalAuthorizedKey(key)))
	}

	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		public, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			public, err = x509.ParsePKCS1PublicKey(block.Bytes)
		}
		if err != nil && len(lines) > 0 { // such as the key's certificate
			continue
		}
		if err != nil {
			return nil, errors.New("this PEM file does not start with a public key")
		}
		key, err := ssh.NewPublicKey(public)
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(ssh.MarshalAuthorizedKey(key)))
	}
	return lines, nil
}
