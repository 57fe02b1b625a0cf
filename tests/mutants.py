#!/usr/bin/env python3
"""The share of mutants that the default conformance run kills. See --help and specs/mutants.md."""

from mutation.command import main

raise SystemExit(main())
