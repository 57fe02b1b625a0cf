//! End-to-end tests of the `highwater` command. They share one binary, so that tests that wait overlap with
//! CPU-bound ones.

mod action;
mod adapter;
mod cargo;
mod check;
mod cluster;
mod compare;
mod conformance;
mod controllers;
mod coordination;
mod exits;
mod explain;
mod files;
mod flags;
mod formats;
mod init;
mod invalid_responses;
mod launch;
mod power_loss;
mod quick;
mod reports;
mod rules;
mod search;
mod sharing;
mod shipped;
mod simulate;
mod simulated_servers;
mod support;
mod terminal;
mod tools;
mod verdicts;
mod voters;
mod workload;
