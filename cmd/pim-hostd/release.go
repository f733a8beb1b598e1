package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
)

func observeHere(ctx context.Context) error {
	if err := checkModule(ctx); err != nil {
		return errors.Join(releaseHere(ctx), err) // observe must still turn enforcement off, and let people log in
	}
	back := doctor.IneffectiveRules(ctx, platform.Sudo)
	if enforce.Enforcing() {
		defer warnOfNotEnforcing() // also after an error, because the first step ends enforcement
	}
	if err := enforce.Observe(ctx, platform); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "this host is in observe mode: it refuses nothing, and logs what it would refuse")
	printEffectiveAgain(back)

	config, why := currentConfig(configFile, lastConfig)
	if why != nil {
		fmt.Fprintln(os.Stderr, "pim-hostd:", why)
	}
	if f, err := planHere(config); err == nil { // a host that is not enrolled has no policy yet
		f.printRefused(stdout, "after enforce", readHostUse(ctx))
		f.printUnlistedLogins(ctx, stdout, "after enforce")
		f.printCrontabs(stdout, "after enforce")
		f.printSSMUser(ctx, stdout, "after enforce")
		printUserServices(stdout, "enforce would refuse", f.plan)
		fmt.Fprintln(stdout, "to check whether enforce would work on this host, run: pim-hostd doctor")
	}
	return nil
}

func releaseHere(ctx context.Context) error {
	back := doctor.IneffectiveRules(ctx, platform.Sudo)
	if enforce.Enforcing() {
		defer warnOfNotEnforcing() // also after an error, because the first step ends enforcement
	}
	if err := enforce.Release(ctx, platform); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "all changes to /etc have been undone: logins and sudo work as they did before pim-ssh")
	printEffectiveAgain(back)
	return nil
}
