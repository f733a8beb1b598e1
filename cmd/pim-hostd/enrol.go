package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/storage"
)

// enrol writes the spool. It contacts no broker: run sends the enrolment when it first reaches one.
func enrol(tokenFile string, keyType statement.KeyType) error {
	data, err := bounded.ReadSigned(tokenFile)
	if err != nil {
		return err
	}
	spool, err := openSpool(program.NewLog())
	if err != nil {
		return err
	}
	machineID, err := machineID()
	if err != nil {
		return err
	}
	next := "systemctl enable --now pim-hostd.socket pim-hostd.service"
	if spool.MayEnrolAgain() {
		next = "systemctl restart pim-hostd"
	}
	if err := checkSameHost(spool, text.Decode(data)); err != nil {
		return err
	}
	host, err := spool.Enrol(text.Decode(data), machineID, keyType, random)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "enrolled as %s%s; the enrolment is complete when a broker accepts the token\n"+
		"next: %s; then: pim-hostd doctor\n",
		host.Name, labels(host.Labels), next)
	return nil
}

// checkSameHost refuses the token of another host on a machine that is enrolled. Enrol would refuse it too, but with the
// advice to remove this host, which is wrong for someone who is logged in to the wrong machine.
func checkSameHost(spool *storage.Spool, data []byte) error {
	if !spool.Has(storage.EnrolledFile) || spool.MayEnrolAgain() {
		return nil
	}
	var file storage.TokenFile
	var token statement.HostToken // unverified: it only chooses between two refusals
	if statement.DecodeStrict(data, &file) != nil || statement.DecodeStrict(file.Token.Payload, &token) != nil {
		return nil
	}
	if _, host, err := spool.Policy(); err == nil && token.Name != host.Name {
		return fmt.Errorf("this host is already enrolled as %s, but the token is for %s; check that you are on the "+
			"right machine; to rename it, first run pim-hostd release here, and have an operator remove %[1]s", host.Name, token.Name)
	}
	return nil
}

// labels returns the labels as an operator types them, each after a space.
func labels(of map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(of)) {
		fmt.Fprintf(&b, " %s=%s", name, of[name])
	}
	return b.String()
}
