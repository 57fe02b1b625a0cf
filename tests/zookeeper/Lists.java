import java.lang.reflect.Field;
import org.apache.commons.cli.Option;
import org.apache.commons.cli.Options;
import org.apache.zookeeper.ZooKeeperMain;
import org.apache.zookeeper.cli.CliCommand;
import org.apache.zookeeper.cli.CommandFactory;
import org.apache.zookeeper.server.command.FourLetterCommands;

/** Prints the commands and options of zkCli.sh, and the four-letter words, as ZooKeeper's jar has them. */
public class Lists {
    public static void main(String[] arguments) throws Exception {
        for (String name : ZooKeeperMain.getCommands()) {
            System.out.println("command " + name);
        }
        for (CommandFactory.Command kind : CommandFactory.Command.values()) {
            CliCommand command = CommandFactory.getInstance(kind);
            for (Field field : command.getClass().getDeclaredFields()) {
                if (field.getType() == Options.class) {
                    field.setAccessible(true);
                    for (Option option : ((Options) field.get(command)).getOptions()) {
                        System.out.println("option " + command.getCmdStr() + " -" + option.getOpt() + " " + option.hasArg());
                    }
                }
            }
        }
        for (Field field : FourLetterCommands.class.getDeclaredFields()) {
            if (field.getType() == int.class) {
                field.setAccessible(true);
                String word = FourLetterCommands.getCommandString(field.getInt(null));
                if (word.length() == 4) {
                    System.out.println("word " + word);
                }
            }
        }
    }
}
