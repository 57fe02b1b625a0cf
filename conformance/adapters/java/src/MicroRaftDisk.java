import io.microraft.model.impl.DefaultRaftModelFactory;
import io.microraft.model.log.LogEntry;
import io.microraft.model.log.RaftGroupMembersView;
import io.microraft.model.log.SnapshotChunk;
import io.microraft.model.log.SnapshotEntry;
import io.microraft.model.persistence.RaftEndpointPersistentState;
import io.microraft.model.persistence.RaftTermPersistentState;
import io.microraft.persistence.RaftStore;
import io.microraft.persistence.RestoredRaftState;
import java.util.ArrayList;
import java.util.List;
import java.util.TreeMap;

/** An in-memory store in which only flushed data survives a crash. Every snapshot has one chunk. */
final class MicroRaftDisk implements RaftStore {
    private static final DefaultRaftModelFactory MODELS = new DefaultRaftModelFactory();

    private RaftEndpointPersistentState endpoint;
    private RaftGroupMembersView members;
    private RaftTermPersistentState term = MODELS.createRaftTermPersistentStateBuilder().setTerm(0).build();
    private TreeMap<Long, LogEntry> entries = new TreeMap<>();
    private TreeMap<Long, LogEntry> flushedEntries = new TreeMap<>();
    private SnapshotChunk chunk;
    private SnapshotChunk flushedChunk;

    void crash() {
        entries = new TreeMap<>(flushedEntries);
        chunk = flushedChunk;
    }

    /** Null on a blank disk. */
    RestoredRaftState restore() {
        if (endpoint == null) {
            return null;
        }
        SnapshotEntry snapshot = chunk == null ? null : MODELS.createSnapshotEntryBuilder()
                .setIndex(chunk.getIndex())
                .setTerm(chunk.getTerm())
                .setGroupMembersView(chunk.getGroupMembersView())
                .setSnapshotChunks(List.of(chunk))
                .build();
        return new RestoredRaftState(endpoint, members, term, snapshot, new ArrayList<>(entries.values()));
    }

    @Override
    public void persistAndFlushLocalEndpoint(RaftEndpointPersistentState state) {
        endpoint = state;
    }

    @Override
    public void persistAndFlushInitialGroupMembers(RaftGroupMembersView initial) {
        members = initial;
    }

    @Override
    public void persistAndFlushTerm(RaftTermPersistentState state) {
        term = state;
    }

    @Override
    public void persistLogEntries(List<LogEntry> added) {
        added.forEach(entry -> entries.put(entry.getIndex(), entry));
    }

    @Override
    public void persistSnapshotChunk(SnapshotChunk added) {
        chunk = added;
    }

    @Override
    public void truncateLogEntriesFrom(long index) {
        entries.tailMap(index, true).clear();
    }

    @Override
    public void truncateLogEntriesUntil(long index) {
        entries.headMap(index, true).clear();
    }

    @Override
    public void deleteSnapshotChunks(long index, int count) {
        throw new IllegalStateException("a snapshot of one chunk is never incomplete");
    }

    @Override
    public void flush() {
        flushedEntries = new TreeMap<>(entries);
        flushedChunk = chunk;
    }
}
