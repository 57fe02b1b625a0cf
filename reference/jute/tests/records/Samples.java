// Serialises each named record with ZooKeeper's own classes, one `NAME HEX` line per sample: once with distinct values and once with empty
// ones. Without names it prints the operation and error codes as `NUMBER NAME`. See .ci/zookeeper-tree.

import java.io.ByteArrayOutputStream;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import org.apache.jute.BinaryOutputArchive;
import org.apache.jute.Record;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.MultiOperationRecord;
import org.apache.zookeeper.MultiResponse;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.Stat;

public class Samples {
    static int next;

    static Object value(Type type, String field, boolean bare) throws Exception {
        if (type == int.class) return bare ? -1 : ++next;
        if (type == long.class) return bare ? Long.MIN_VALUE : 0x100000000L * ++next;
        if (type == boolean.class) return !bare;
        if (type == String.class) return bare ? "" : "ä" + ++next;
        if (type == byte[].class) {
            boolean nullable = field.equals("data") || field.equals("token");
            return bare ? (nullable ? null : new byte[0]) : new byte[] {(byte) ++next, -1};
        }
        if (type instanceof ParameterizedType) {
            List<Object> list = new ArrayList<>();
            if (!bare) {
                Type element = ((ParameterizedType) type).getActualTypeArguments()[0];
                list.add(value(element, field, false));
                list.add(value(element, field, false));
            }
            return list;
        }
        return filled((Class<?>) type, bare);
    }

    static Record filled(Class<?> kind, boolean bare) throws Exception {
        Object record = kind.getConstructor().newInstance();
        for (Field field : kind.getDeclaredFields()) {
            if (Modifier.isStatic(field.getModifiers())) continue;
            field.setAccessible(true);
            field.set(record, value(field.getGenericType(), field.getName(), bare));
        }
        return (Record) record;
    }

    static void write(String name, Record record) throws Exception {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        record.serialize(BinaryOutputArchive.getArchive(out), "record");
        System.out.println(name + " " + HexFormat.of().formatHex(out.toByteArray()));
    }

    static void writeCodes() throws Exception {
        for (Field field : ZooDefs.OpCode.class.getDeclaredFields()) {
            System.out.println(field.getInt(null) + " " + field.getName());
        }
        for (KeeperException.Code code : KeeperException.Code.values()) {
            if (code == KeeperException.Code.OK) continue;
            System.out.println(code.intValue() + " " + message(code));
        }
    }

    static String message(KeeperException.Code code) {
        try {
            return KeeperException.create(code).getMessage().replace("KeeperErrorCode = ", "");
        } catch (IllegalArgumentException nobodyThrowsIt) {
            return "";
        }
    }

    public static void main(String[] names) throws Exception {
        if (names.length == 0) {
            writeCodes();
            return;
        }
        for (String name : names) {
            Class<?> kind = Class.forName("org.apache.zookeeper." + name);
            write(kind.getSimpleName(), filled(kind, false));
            write(kind.getSimpleName(), filled(kind, true));
        }
        byte[] data = {1, 2};
        write("MultiOperationRecord", new MultiOperationRecord(List.of(
            Op.create("/a", data, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL_SEQUENTIAL),
            Op.create("/c", data, ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.CONTAINER),
            Op.create("/t", null, ZooDefs.Ids.READ_ACL_UNSAFE, CreateMode.PERSISTENT_WITH_TTL, 5),
            Op.delete("/d", -1), Op.setData("/s", data, 3), Op.check("/v", 4))));
        write("MultiOperationRecord", new MultiOperationRecord(List.of(Op.getData("/a"), Op.getChildren("/b"))));
        MultiResponse response = new MultiResponse();
        response.add(new OpResult.CreateResult("/a"));
        response.add(new OpResult.CreateResult("/b", (Stat) filled(Stat.class, false)));
        response.add(new OpResult.DeleteResult());
        response.add(new OpResult.SetDataResult((Stat) filled(Stat.class, false)));
        response.add(new OpResult.CheckResult());
        response.add(new OpResult.GetChildrenResult(List.of("x", "y")));
        response.add(new OpResult.GetDataResult(data, (Stat) filled(Stat.class, false)));
        response.add(new OpResult.ErrorResult(-101));
        write("MultiResponse", response);
    }
}
