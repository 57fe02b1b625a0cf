"""Records what Kafka responds to random sequences of requests, for the workload to replay. specs/recordings.md has the format."""
